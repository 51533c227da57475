import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { FollowedFile } from '../../src/follow/followed-file.ts';
import { temporaryDirectory } from '../support/daemon.ts';

t.test('a file in the first format is resumed from its revision', async (t) => {
  const path = join(await temporaryDirectory(t), 'app.db');
  copyFileSync(join(import.meta.dirname, '../fixtures/followed/format-1.sqlite'), path);
  t.equal((await FollowedFile.open(path)).revision, '0123abcd000000000000126789abcdef');
});

import { chmodSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { findArchives } from '../../src/archive/format/find-archive.ts';
import { temporaryDirectory } from '../support/daemon.ts';

t.test('other directories on the volume are not archives, even if unreadable', async (t) => {
  const to = await temporaryDirectory(t);
  for (const path of ['0123456789abcdef', 'lost+found', 'photos/2026', 'renamed/timelines']) {
    mkdirSync(join(to, path), { recursive: true });
  }
  chmodSync(to, 0o755);
  chmodSync(join(to, 'lost+found'), 0o300);
  t.teardown(() => chmodSync(join(to, 'lost+found'), 0o700));
  // Root can read any directory.
  const user = process.geteuid();
  process.seteuid(user || 65534);
  const found = await findArchives({ to, environment: {} }).finally(() => process.seteuid(user));
  t.strictSame(
    found.map(({ cluster }) => cluster),
    ['0123456789abcdef', 'renamed'],
  );
});

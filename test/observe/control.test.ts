import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { nullLogger } from '../../src/base/logger.ts';
import { askControl, serveControl } from '../../src/observe/control.ts';
import type { Operations } from '../../src/observe/operations.ts';
import type { Status } from '../../src/observe/status.ts';
import { temporaryDirectory } from '../support/daemon.ts';

const status = { version: '1' } as Status;

t.test('only the owner can connect to the control socket, with any umask', async (t) => {
  const directory = await temporaryDirectory(t);
  const before = process.umask(0);
  t.teardown(() => process.umask(before));
  const control = await serveControl(
    directory,
    { status: async () => status } as Operations,
    nullLogger,
  );

  t.equal(statSync(join(directory, 'control.sock')).mode & 0o777, 0o600);
  t.match(await askControl(directory, 'status', 5000), status);
  control.close();
  t.same(readdirSync(directory), []);
});

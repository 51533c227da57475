// Plan: long, downloads

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { sampleOf } from '../../support/settings.ts';
import { nodePackages } from './tools.ts';

t.setTimeout(600_000);

const packages = nodePackages(join(import.meta.dirname, 'deno'));
const library = join(import.meta.dirname, '../../../dist/js/client.js');

t.test('the client needs only permission for its name', { skip: packages.missing }, async (t) => {
  if (packages.missing !== undefined) return;
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory: join(directory, 'data'), host: 'localhost' });
  t.teardown(() => daemon.kill());
  const address = `localhost:${daemon.port}`;
  const script = join(directory, 'application.mjs');
  writeFileSync(
    script,
    `import { connect } from '${library}';
    const database = await connect('dqlite://${address}/app');
    console.log(await database.query('SELECT 42').value());
    for await (const [{ n }] of database.live('SELECT 43 AS n')) {
      console.log(n);
      break;
    }
    database.close();`,
  );
  const environment = ['DENO_NO_UPDATE_CHECK=1', 'NO_COLOR=1', `DENO_DIR=${directory}`];
  const deno = [join(packages.command, 'node_modules/.bin/deno'), 'run', '--no-prompt'];
  const permissions = [`--allow-net=${address}`, '--allow-net=localhost', '--allow-net'];
  for (const net of sampleOf('DENO_NET_PERMISSIONS', permissions, 1)) {
    const line = [...environment, ...deno, '--allow-read', '--allow-env', net, script];
    t.has(await promisify(execFile)(...outside('env', line)), { stdout: '42\n43\n' }, net);
  }
});

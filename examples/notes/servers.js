// Starts a local three-server cluster, with its data in ./data.
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

// Outside a checkout, `npm run` puts the installed executable on the PATH.
const ofCheckout = fileURLToPath(new URL('../../bin/dqlited', import.meta.url));
const program = existsSync(ofCheckout) ? ofCheckout : 'dqlited';
const servers = (process.env.SERVERS ?? '127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003').split(',');

for (const [at, address] of servers.entries()) {
  const id = at + 1;
  const join = id === 1 ? [] : ['--join', servers[0]];
  const flags = ['--address', address, '--data-dir', `data/${id}`, '--log-level', 'warn', ...join];
  const server = spawn(program, ['start', ...flags], { stdio: ['ignore', 'pipe', 'inherit'] });
  server.on('error', (error) => {
    console.error(`cannot run dqlited (${error.code}): README.md says how to install it`);
    process.exit(1);
  });
  server.on('exit', () => console.log(`${address} has ended`));
  // Wait until this server is ready, so that the next one can join its cluster.
  await new Promise((ready) => server.stdout.once('data', ready));
  console.log(`${address} is ready. To kill it: kill -9 ${server.pid}`);
}

// Starts a local three-server cluster, with its data in ./data. `npm run` puts the dqlited
// executable on the PATH.
import { spawn } from 'node:child_process';

const cluster = process.env.SERVERS ?? '127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003';

for (const [i, address] of cluster.split(',').entries()) {
  const flags = ['--address', address, '--cluster', cluster, '--data-dir', `data/${i + 1}`];
  const server = spawn('dqlited', ['start', ...flags, '--log-level', 'error'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  server.stdout.once('data', () =>
    console.log(`${address} is ready. To kill it: kill -9 ${server.pid}`),
  );
  server.on('exit', () => console.log(`${address} has ended`));
  server.on('error', ({ code }) =>
    console.error(`cannot run dqlited (${code}): run npm install, then npm run servers`),
  );
}

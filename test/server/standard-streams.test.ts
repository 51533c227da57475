// Plan: long

import { execFileSync, spawn } from 'node:child_process';
import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { StandardStream } from '../../src/runtime/process/standard-streams.ts';
import { Host } from '../suites/docs/host.ts';
import { root } from '../suites/docs/page.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { namespacesMissing } from '../support/namespaces.ts';
import { outside } from '../support/outside.ts';
import { freePort } from '../support/ports.ts';
import { sampleOf } from '../support/settings.ts';
import { until } from '../support/until.ts';

t.setTimeout(240_000);
const { O_NONBLOCK, O_RDONLY, O_WRONLY } = constants;
const onLinux = { skip: process.platform !== 'linux' && 'needs /proc and /dev/full' };

/** Repeats a read or a write until the pipe would block. */
function untilBlocked(step: () => void): void {
  try {
    for (;;) step();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
  }
}

/** Creates a full pipe with a blocking write end. `read` returns all lines received so far. */
async function fullPipe(t: Test) {
  const path = join(await temporaryDirectory(t), 'pipe');
  execFileSync(...outside('mkfifo', [path]));
  const reader = openSync(path, O_RDONLY | O_NONBLOCK);
  const writer = openSync(path, O_WRONLY);
  const filler = openSync(path, O_WRONLY | O_NONBLOCK);
  untilBlocked(() => writeSync(filler, '\n'.repeat(4096)));
  closeSync(filler);
  t.teardown(() => closeSync(writer));
  const buffer = Buffer.alloc(1 << 16);
  let text = '';
  const read = (): string[] => {
    untilBlocked(() => {
      text += buffer.toString('utf8', 0, readSync(reader, buffer));
    });
    return text.split('\n').slice(0, -1).filter(Boolean);
  };
  return { reader, writer, read };
}

/** Starts a server whose stdout and stderr both go to `output`. */
async function start(t: Test, output: number, ...flags: string[]) {
  const address = `127.0.0.1:${await freePort()}`;
  const args = ['start', '--address', address, '--data-dir', await temporaryDirectory(t), ...flags];
  const child = spawn(...outside(join(root, 'bin/dqlited'), args), {
    stdio: ['ignore', output, output],
  });
  t.teardown(() => void child.kill('SIGKILL'));
  const exited = new Promise((resolve) => child.once('exit', resolve));
  const isReady = () =>
    fetch(`http://${address}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  return { child, exited, ready: () => until(isReady, () => 'the server is ready') };
}

t.test(
  'a slow reader gets the newest lines, whole and in order, and a count',
  onLinux,
  async (t) => {
    const { writer, read } = await fullPipe(t);
    const stream = new StandardStream(writer);
    // Lines of 10 kB are too long to be written atomically, so a full pipe can split them.
    const lines = Array.from({ length: 300 }, (_, at) => String(at).padEnd(9999, '.'));
    for (const line of lines) stream.write(`${line}\n`);
    await until(
      () => read().at(-1) === lines.at(-1),
      () => 'the last line arrives',
    );
    const [report, ...kept] = read();
    t.equal(JSON.parse(report).dropped, 196, '104 lines fit in 1 MiB');
    t.same(kept, lines.slice(196));
    stream.close();
  },
);

const outputs: Record<string, (t: Test) => Promise<number>> = {
  'a full pipe': async (t) => (await fullPipe(t)).writer,
  'a closed pipe': async (t) => {
    const { reader, writer } = await fullPipe(t);
    closeSync(reader);
    return writer;
  },
  'a full disk': async () => openSync('/dev/full', 'w'),
};

for (const [name, open] of sampleOf('BROKEN_OUTPUTS', Object.entries(outputs), 1)) {
  t.test(
    `a server runs, stops and fails normally with its output on ${name}`,
    onLinux,
    async (t) => {
      const output = await open(t);
      const server = await start(t, output, '--trace', '1');
      await server.ready();
      server.child.kill('SIGTERM');
      t.equal(await server.exited, 0);
      t.equal(await (await start(t, output, '--no-such-flag')).exited, 2);
    },
  );
}

t.test('the log catches up when its reader returns', onLinux, async (t) => {
  const { writer, read } = await fullPipe(t);
  await (await start(t, writer)).ready();
  await until(
    () => read().some((line) => line.includes('"msg":"ready"')),
    () => 'the buffered lines arrive',
  );
  t.match(read().join('\n'), /"msg":"starting".*"msg":"ready"/s);
});

t.test('a process kills itself although its stderr is full', onLinux, async (t) => {
  const { writer } = await fullPipe(t);
  const program = `
    import { killProcess, standardError } from './src/runtime/process/standard-streams.ts';
    standardError.write('last words\\n');
    killProcess();`;
  const args = ['--import=tsx', '--input-type=module', '--eval', program];
  const child = spawn(process.execPath, args, { cwd: root, stdio: ['ignore', 'ignore', writer] });
  const signal = await new Promise((resolve) => child.once('exit', (_, name) => resolve(name)));
  t.equal(signal, 'SIGKILL');
});

// Run the server in a network namespace, so that even if this test fails, no debugger port is
// exposed on this machine.
t.test('SIGUSR1 does not open a debugger', { skip: namespacesMissing() ?? false }, async (t) => {
  const [host] = await Host.at(t, 1);
  host.launch('dqlited start --data-dir data');
  const server = await host.ready();
  process.kill(server.processId, 'SIGUSR1');
  t.notMatch(await host.type('dqlited status --data-dir data\nss -ltn'), /:9229/);
  t.equal(await server.stop(), 0);
  t.notMatch(server.log(), /Debugger/);
});

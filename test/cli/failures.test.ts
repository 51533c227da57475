// Plan: long

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Command } from 'commander';
import t, { type Test } from 'tap';
import { bugNotice } from '../../src/cli/failure.ts';
import { run } from '../../src/cli/main.ts';
import { createProgram } from '../../src/cli/program.ts';
import { responses } from '../../src/protocol/responses.ts';
import { Writer } from '../../src/protocol/words.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';
import { bufferedText } from '../support/buffered-text.ts';
import { outcomeOf } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { program as executable, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { sampleOf } from '../support/settings.ts';
import { withTimerWaits } from '../support/timer-waits.ts';

const timeoutMs = 300;
/**
 * A command must fail within this time. The limit is generous compared with the timeoutMs that the
 * test gives the commands, yet short enough to catch one that falls back to a long default timeout.
 */
const longestMs = 20_000;

interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** The ways in which a server can misbehave. */
const behaviours: Readonly<Record<string, (socket: Socket, address: string) => void>> = {
  'never answers': () => {},
  'closes every connection': (socket) => socket.destroy(),
  'answers with 0xff bytes': (socket) => socket.write(Buffer.alloc(4096, 0xff)),
  'answers with zeros': (socket) => socket.write(Buffer.alloc(4096)),
  'speaks HTTP': (socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'),
  'says only that it is the leader': (socket, address) => {
    const writer = new Writer();
    responses.write(writer, { kind: 'server', id: 1n, address });
    socket.write(writer.takeBytes());
  },
};

const databaseFile = join(await temporaryDirectory(t), 'app.db');
await writeFile(databaseFile, emptyDatabasePage());
const migrations = await temporaryDirectory(t);
await writeFile(join(migrations, '1.sql'), 'CREATE TABLE t (a);');

/** The commands that connect to a server, with their arguments. */
const onServer: Readonly<Record<string, (address: string) => readonly string[]>> = {
  'access revoke': (address) => ['-s', address, '--database', 'app'],
  follow: (address) => ['-s', address, 'app', `${databaseFile}.followed`],
  migrate: (address) => ['-s', address, 'app', migrations],
  'backup snapshot': (address) => ['--servers', address],
  'cluster compact': (address) => ['--servers', address],
  sql: (address) => ['-s', address, 'app', 'SELECT 1'],
  run: (address) => ['-s', address, '--map', `${databaseFile}.mapped=app`, '--', 'true'],
  watch: (address) => ['-s', address, 'app', 'SELECT 1'],
  dump: (address) => ['--from', address, 'app', '-'],
  import: (address) => ['-s', address, 'app', databaseFile],
  'database list': (address) => ['-s', address],
  'database usage': (address) => ['-s', address],
  'database create': (address) => ['-s', address, 'fresh'],
  'database drop': (address) => ['-s', address, 'app', '--yes'],
  'database copy': (address) => ['-s', address, 'app', 'copy'],
  'database release': (address) => ['-s', address, 'app'],
  'database rename': (address) => ['-s', address, 'app', 'new'],
  'database vacuum': (address) => ['-s', address, 'app'],
  'database get': (address) => ['-s', address, 'app'],
  'database set': (address) => ['-s', address, 'app', 'changes', 'on'],
  explain: (address) => ['-s', address, 'app', 'SELECT 1'],
  statements: (address) => ['-s', address],
  status: (address) => ['-s', address],
  health: (address) => ['-s', address],
  top: (address) => ['-s', address],
  sessions: (address) => ['-s', address],
  settings: (address) => ['-s', address],
  kill: (address) => ['-s', address, '1'],
  'cluster upgrade-check': (address) => ['-s', address],
  'cluster invite': (address) => ['-s', address],
  'cluster list': (address) => ['-s', address],
  'cluster leader': (address) => ['-s', address],
  'cluster describe': (address) => [address],
  'cluster weight': (address) => [address, '1'],
  'cluster add': (address) => ['-s', address, '2', '10.0.0.2:9001'],
  'cluster remove': (address) => ['-s', address, '2'],
  'cluster assign': (address) => ['-s', address, '2', 'voter'],
  'cluster transfer': (address) => ['-s', address],
};

/** The commands that use a data directory, with their arguments. */
const onDirectory: Readonly<Record<string, (directory: string) => readonly string[]>> = {
  start: (directory) => ['--data-dir', directory],
  status: (directory) => ['--data-dir', directory],
  health: (directory) => ['--data-dir', directory],
  statements: (directory) => ['--data-dir', directory],
  top: (directory) => ['--data-dir', directory],
  sessions: (directory) => ['--data-dir', directory],
  settings: (directory) => ['--data-dir', directory],
  kill: (directory) => ['--data-dir', directory, '1'],
  'cluster upgrade-check': (directory) => ['--data-dir', directory],
  'cluster invite': (directory) => ['--data-dir', directory],
  doctor: (directory) => [directory],
  'check disk': (directory) => [directory],
  convert: (directory) => [directory, '--to', 'c'],
  recover: (directory) => [directory, '--member', '1=10.0.0.1:9001'],
};

/**
 * The commands that this test does not cover. `demo` starts its own servers (see demo.test.ts), and
 * the others use neither a server nor its data.
 */
const withoutTarget = [
  'check backup',
  'backup erase',
  'access key',
  'access token',
  ...['history', 'undo'],
  ...['demo', 'access password', 'completion', 'restore', 'backup list', 'backup verify'],
  ...['cert init', 'cert issue', 'cert renew', 'cert rotate', 'cert show'],
];

/** Returns the full names of a command's subcommands, or its own name if it has none. */
function namesOf(command: Command, prefix = ''): string[] {
  const name = `${prefix}${command.name()}`;
  if (command.commands.length === 0) return [name];
  return command.commands.flatMap((inner) => namesOf(inner, `${name} `));
}

t.test('the tables in this file name every command', async (t) => {
  const terminal = { in: new PassThrough(), out: new PassThrough(), err: new PassThrough() };
  const program = await createProgram({ ...terminal, environment: {} }, '0');
  const names = program.commands.flatMap((command) => namesOf(command));
  const known = [...Object.keys(onServer), ...Object.keys(onDirectory), ...withoutTarget];
  t.strictSame(names.sort(), [...new Set(known)].sort());
});

for (const [behaviour, respond] of sampleOf('MISBEHAVIOURS', Object.entries(behaviours), 3)) {
  t.test(`every command fails in time with one line when a server ${behaviour}`, async (t) => {
    const server = createServer();
    const address = await listening(t, server, { port: 0, host: '127.0.0.1' });
    server.on('connection', (socket) =>
      respond(
        socket.on('error', () => {}),
        address,
      ),
    );

    await Promise.all(
      Object.entries(onServer).map(async ([name, argumentsFor]) => {
        const args = [...name.split(' '), '--timeout', String(timeoutMs), ...argumentsFor(address)];
        await failsWithOneLine(t, args);
      }),
    );
  });

  t.test(`status fails in time with one line when its server ${behaviour}`, async (t) => {
    const directory = await temporaryDirectory(t);
    const server = createServer();
    const path = join(directory, 'control.sock');
    await listening(t, server, { path });
    server.on('connection', (socket) =>
      respond(
        socket.on('error', () => {}),
        path,
      ),
    );

    await failsWithOneLine(t, ['status', '--data-dir', directory, '--timeout', '300']);
  });
}

async function failsWithOneLine(t: Test, args: readonly string[]): Promise<void> {
  const { result, waitedMs } = await withTimerWaits(() => dqlited(args));
  const { code, err } = result;
  const name = args.join(' ');
  t.equal(code, 1, `${name}: exit code`);
  // While it waits for a cluster, `follow` says so.
  const error = args[0] === 'follow' ? err.replace(/^waiting: .*\n/, '') : err;
  t.match(error, /^dqlited: [^\n]+\n$/, name);
  t.notMatch(err, bugNotice, name);
  t.ok(waitedMs < longestMs, `${name} waited for ${waitedMs} ms`);
}

t.test('commands fail with one line when the data directory is damaged or a file', async (t) => {
  t.setTimeout(300_000);
  const base = await temporaryDirectory(t);
  const file = join(base, 'file');
  const damaged = join(base, 'damaged');
  await writeFile(file, 'x');
  await mkdir(damaged);
  await writeFile(join(damaged, 'metadata1'), 'x'.repeat(100));
  await writeFile(join(damaged, '0000000000000001-0000000000000009'), 'x'.repeat(100));
  const spawned = sampleOf('EXITING_COMMANDS', Object.keys(onDirectory), 3);
  for (const [name, argumentsFor] of Object.entries(onDirectory)) {
    for (const directory of [file, damaged, join(file, 'below'), '/proc/nope']) {
      // `check disk` does not read the files in the directory.
      if (name === 'check disk' && directory === damaged) continue;
      // A process shows that the command exits. A server always needs its own.
      const isSpawned = name === 'start' || (directory === file && spawned.includes(name));
      const command = isSpawned ? dqlitedProcess : dqlited;
      const { code, err } = await command([...name.split(' '), ...argumentsFor(directory)]);
      t.ok(code === 1 || code === 2, `${name} ${directory}: exit code ${code}`);
      t.match(err, /(^|\n)dqlited: [^\n]+\n$/, `${name} ${directory}`);
      t.notMatch(err, /\n {4}at |"stack"|bug/, `${name} ${directory}`);
    }
  }
});

t.test('a bug is reported in one line, and with its stack when DQLITED_STACK is set', async (t) => {
  const out = Object.assign(new PassThrough(), {
    write: () => {
      throw new TypeError('broken on purpose');
    },
  });
  const versionWith = async (environment: Readonly<Record<string, string>>): Promise<Ended> => {
    const err = new PassThrough();
    const code = await run(['--version'], { in: new PassThrough(), out, err, environment });
    return { code, out: '', err: bufferedText(err) };
  };

  const plain = await versionWith({});
  t.equal(plain.code, 1);
  t.match(
    plain.err,
    /^dqlited: this is a bug in dqlited, please report it: TypeError: broken on purpose \(DQLITED_STACK=1 [^\n]*\n$/,
  );
  t.match((await versionWith({ DQLITED_STACK: '1' })).err, /broken on purpose\n {4}at /);
});

t.test('an unhandled rejection is reported in one line', async (t) => {
  const server = createServer((socket) => socket.on('error', () => {}));
  const address = await listening(t, server, { port: 0, host: '127.0.0.1' });
  const connected = once(server, 'connection');
  // A preload script that causes an unhandled rejection on SIGUSR2. The test sends the signal only
  // after the program has connected, so the handler is certain to be installed.
  const failure = `
    process.on('SIGUSR2', () => Promise.reject(new TypeError('broken on purpose')));
  `;
  const child = spawn(
    ...outside(process.execPath, [
      ...['--import', `data:text/javascript,${encodeURIComponent(failure)}`],
      ...[executable, 'sql', '-s', address, 'app', 'SELECT 1'],
    ]),
  );
  let err = '';
  child.stderr.on('data', (bytes) => {
    err += bytes;
  });
  const closed = once(child, 'close');
  await connected;
  child.kill('SIGUSR2');

  t.strictSame(await closed, [1, null]);
  t.match(err, /^dqlited: this is a bug in dqlited[^\n]*broken on purpose[^\n]*\n$/);
});

function dqlitedProcess(args: readonly string[]): Promise<Ended> {
  const child = spawn(...outside(executable, args), { stdio: ['ignore', 'pipe', 'pipe'] });
  return outcomeOf(child);
}

/** Makes a server listen until the test ends, and returns its address. */
async function listening(
  t: Test,
  server: Server,
  where: { readonly port: number; readonly host: string } | { readonly path: string },
): Promise<string> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => sockets.add(socket));
  await new Promise<void>((resolve) => server.listen(where, resolve));
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return 'path' in where ? where.path : `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

// Plan: long, downloads

// `dqlited run` as a service manager sees it.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { isStopped } from '../../src/runtime/native/linux-system.ts';
import type { Connection } from '../../src/wire/connection.ts';
import { connectToLeader, ServerList } from '../../src/wire/leader.ts';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { until } from '../support/until.ts';

const daemon = await daemonFor(t);
const cwd = await temporaryDirectory(t);
const mapped = ['run', '--servers', daemon.address, '--map', 'app.db=app', '--'];
const isAlive = (id: number) => existsSync(`/proc/${id}/cwd`);
const parentOf = (id: number) =>
  Number(/^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${id}/status`, 'latin1'))[1]);

/** Prints the ids of the program, of a child, and of an orphan in a session of its own. */
const family = `trap '' TERM; sleep 600 & echo $$ $! $(setsid sleep 600 >/dev/null 2>&1 & echo $!)`;

/** Starts a process group whose program prints the ids of a family of processes. */
async function startFamily(t: Test, command: string, args: string[]) {
  const leader = spawn(...outside(command, args), { cwd, detached: true });
  t.teardown(() => void leader.kill('SIGKILL'));
  const lines = createInterface({ input: leader.stdout })[Symbol.asyncIterator]();
  const ids: number[] = (await lines.next()).value.split(' ').map(Number);
  t.strictSame(ids.map(isAlive), [true, true, true]);
  const untilGone = () =>
    until(
      () => !ids.some(isAlive),
      () => 'the end of all processes',
    );
  return { ids, leader, lines, untilGone };
}

for (const [whom, sign] of [
  ['dqlited run', 1],
  ['its process group', -1],
] as const) {
  t.test(`the program and its descendants end when ${whom} is killed`, async (t) => {
    const command = [...mapped, 'sh', '-c', `${family}; wait`];
    const { leader, untilGone } = await startFamily(t, program, command);
    process.kill(sign * leader.pid, 'SIGKILL');
    await t.resolves(untilGone());
  });
}

/** Starts a family under a lease that outlasts the test, beside a child that is not the program's. */
async function startHolder(t: Test, database: string) {
  const flags = ['--exclusive', '--lease', '1h', '--map', `${database}.db=${database}`];
  const run = [program, 'run', '--servers', daemon.address, ...flags, '--'];
  const script = `sleep 600 >/dev/null 2>&1 & echo $! >${database}.pid; exec "$@"`;
  const command = ['-c', script, 'sh', ...run, 'env', '-i', 'sh', '-c', `${family}; wait`];
  const started = await startFamily(t, 'sh', command);
  const stranger = Number(readFileSync(join(cwd, `${database}.pid`), 'utf8'));
  t.teardown(() => {
    for (const id of [stranger, ...started.ids].filter(isAlive)) process.kill(id, 'SIGKILL');
  });
  const supervisor = parentOf(started.ids[0]);
  const guard = parentOf(supervisor);
  t.equal(parentOf(guard), started.leader.pid);
  const write = () => dqlited(['sql', '--servers', daemon.address, database, 'CREATE TABLE t (v)']);
  return { ...started, guard, stranger, supervisor, write };
}

for (const whom of ['supervisor', 'guard'] as const) {
  t.test(`if the ${whom} is killed, all processes end before the lease does`, async (t) => {
    const holder = await startHolder(t, whom);
    t.notMatch(readFileSync(`/proc/${holder.guard}/cmdline`, 'latin1'), 'dqlited-supervisor');
    const err = text(holder.leader.stderr);
    process.kill(holder[whom], 'SIGKILL');
    t.strictSame(await once(holder.leader, 'exit'), [137, null]);
    t.strictSame(holder.ids.filter(isAlive), []);
    t.ok(isAlive(holder.stranger));
    t.match(await err, /supervisor was killed, so all the program's processes have been ended/);
    t.has(await holder.write(), { code: 0 });
  });
}

t.test('all processes end if dqlited run and the supervisor are both killed', async (t) => {
  const { leader, supervisor, untilGone } = await startHolder(t, 'both');
  process.kill(supervisor, 'SIGSTOP');
  leader.kill('SIGKILL');
  process.kill(supervisor, 'SIGKILL');
  await t.resolves(untilGone());
});

t.test('the lease is not released while processes may be left', async (t) => {
  const { guard, leader, supervisor, write } = await startHolder(t, 'left');
  let err = '';
  leader.stderr.on('data', (chunk) => {
    err += chunk;
  });
  process.kill(guard, 'SIGSTOP');
  for (const id of [supervisor, guard]) process.kill(id, 'SIGKILL');
  t.strictSame(await once(leader, 'exit'), [137, null]);
  await until(
    () => /may still be running.*left to expire/s.test(err),
    () => `a warning in ${err}`,
  );
  t.notMatch(err, /have been ended|being stopped/);
  t.match(await write(), { code: 1, err: `(process ${leader.pid})` });
});

for (const [when, flags, ending, wanted] of [
  ['under a lease', ['--exclusive'], 'exit 3', 3],
  ['when it is killed', [], 'kill $$', 143],
] as const) {
  t.test(`processes that the program leaves behind ${when} may finish, but not stay`, async (t) => {
    const script = `(sleep 0.1; echo late) & setsid sleep 600 >/dev/null 2>&1 & echo $!; ${ending}`;
    const args = [...mapped.slice(0, -1), ...flags, '--', 'sh', '-c', script];
    const { code, err, out } = await builtDqlited(args, { cwd });
    t.equal(code, wanted);
    t.match(out, /^late$/m);
    t.notOk(isAlive(Number(/\d+/.exec(out)[0])));
    t.match(err, /left behind are being stopped/);
  });
}

t.test('otherwise they keep running, without the mapped files', async (t) => {
  const job = `cat gate; sqlite3 app.db .tables; '${process.execPath}' -p 6*7`;
  const script = `mkfifo gate; setsid sh -c "$0" >log 2>&1 </dev/null & echo "$DQLITED_RUN"; exit 3`;
  const { code, err, out } = await builtDqlited([...mapped, 'sh', '-c', script, job], { cwd });
  t.equal(code, 3);
  t.match(err, /left behind lose access/);
  const directory = dirname(out.split('\n')[0]);
  t.ok(existsSync(directory), 'the startup hooks are still there');
  await writeFile(join(cwd, 'gate'), '');
  await until(
    () => !existsSync(directory),
    () => `the removal of ${directory}`,
  );
  t.match(readFileSync(join(cwd, 'log'), 'utf8'), /app.db: dqlited run has exited.*^42$/ms);
});

t.test('bytes that are not UTF-8 survive even if Node.js starts dqlited run', async (t) => {
  const script = `byte=$(printf '\\351'); A=$byte exec "$@" sh -c 'printf %s "$A$0" | od -An -tx1' "$byte"`;
  const words = ['-c', script, 'sh', process.execPath, program, ...mapped];
  t.has(await promisify(execFile)(...outside('sh', words), { cwd }), { stdout: ' e9 e9\n' });
});

t.test('leader discovery closes its connection if it is aborted in its last request', async (t) => {
  const aborting = new AbortController();
  const opened: Connection[] = [];
  const servers = new ServerList([daemon.address]);
  const admit = servers.guard.admit.bind(servers.guard);
  servers.guard.admit = async (...how) => {
    const admitted = await admit(...how);
    const { connection } = admitted;
    const send = connection.send.bind(connection);
    connection.send = (request) => (request.kind === 'cluster' ? aborting.abort() : send(request));
    opened.push(connection);
    return admitted;
  };
  await t.rejects(connectToLeader(servers, aborting.signal));
  t.strictSame(
    opened.map(({ closed }) => closed),
    [true],
  );
});

t.test('dqlited run exits with its program, whatever else is pending', async (t) => {
  const pending = '--import=data:text/javascript,setInterval(()=>{},1000)';
  const launcher = spawn(process.execPath, [pending, program, ...mapped, 'sh', '-c', 'exit 5'], {
    cwd,
  });
  t.teardown(() => void launcher.kill());
  t.strictSame(await once(launcher, 'exit'), [5, null]);
});

t.test('a real-time signal shows in the exit code', async (t) => {
  t.has(await builtDqlited([...mapped, 'sh', '-c', 'kill -40 $$'], { cwd }), { code: 168 });
});

t.test('a deadline ends all processes even if the whole process group is frozen', async (t) => {
  const script = `
    import { bootTimeMs, Supervisor } from '${new URL('../../src/run/supervisor.ts', import.meta.url)}';
    // The signal may arrive as soon as the program has started.
    process.once('SIGUSR2', () => {
      supervisor.killAt(bootTimeMs() + 300);
      process.kill(0, 'SIGSTOP');
      // A command that comes too late must not cost us the supervisor's last messages.
      supervisor.signal(15);
    });
    const supervisor = new Supervisor({
      words: ['sh', '-c', ${JSON.stringify(`${family}; wait`)}],
      environment: { PATH: '/usr/bin:/bin', DQLITED_RUN: '${cwd}/socket\\n0\\n0\\n0' },
      descriptors: [0, 1, 2],
      ignoredSignals: 0n,
      blockedSignals: 0n,
      maxFiles: 0,
      killAtMs: bootTimeMs() + 600_000,
    });
    console.log(JSON.stringify(await supervisor.ended));`;
  const args = [`--import=${import.meta.resolve('tsx')}`, '--input-type=module', '-e', script];
  const { leader, lines, untilGone } = await startFamily(t, process.execPath, args);
  leader.kill('SIGUSR2');
  await untilGone();
  await until(
    () => isStopped(leader.pid),
    () => 'the process group to stop',
  );
  process.kill(-leader.pid, 'SIGCONT');
  t.has(JSON.parse((await lines.next()).value), { code: 137, isGone: true, wasKilled: true });
  await once(leader, 'exit');
});

for (const address of [join(cwd, 'manager'), `@dqlited-test-${process.pid}`]) {
  const kind = address.startsWith('@') ? 'an abstract socket' : 'a path';
  t.test(`a unit of Type=notify works with ${kind}, a watchdog and sockets`, async (t) => {
    const manager = [join(import.meta.dirname, 'service-manager.py'), address, program, ...mapped];
    const { stdout } = await promisify(execFile)(...outside('python3', manager), { cwd });
    t.strictSame(JSON.parse(stdout), {
      fromMainProcess: ['READY=1\nSTATUS=serving', 'WATCHDOG=1', 'STOPPING=1'],
      program: { ownsVariables: true, socket: 'activated' },
      code: 0,
    });
  });
}

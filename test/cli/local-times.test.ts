// Plan: long

import { execFileSync, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { daemonCommand, daemonFor, program, temporaryDirectory } from '../support/daemon.ts';
import { freePort } from '../support/ports.ts';

/** Node.js knows zones only by name, and takes this rule for UTC. */
const zone = 'TZ=AAA-5:30BBB,M3.5.0,M10.5.0/3';

const date = (...args: string[]): string =>
  execFileSync('env', [zone, 'date', ...args], { encoding: 'utf8' }).trim();

/** Returns the first time of day that a command prints, with those that `date` has shown meanwhile. */
async function firstTime(t, words: readonly string[]) {
  const start = Math.floor(Date.now() / 1000);
  // Commands print times of day only for people, so give them a terminal.
  const terminal = 'import pty, sys; pty.spawn(sys.argv[1:])';
  const child = spawn('env', [zone, 'NO_COLOR=1', 'python3', '-c', terminal, ...words]);
  t.teardown(async () => {
    child.stdin.write('\x03');
    await new Promise((resolve) => child.on('close', resolve));
  });
  for await (const line of createInterface(child.stdout)) {
    const printed = /\d\d:\d\d(?=:\d\d)/.exec(line)?.[0];
    if (printed === undefined) continue;
    child.stdout.resume();
    const shown = [];
    for (let at = start; at < Date.now() / 1000 + 60; at += 60)
      shown.push(date('-d', `@${at}`, '+%R'));
    return { printed, shown };
  }
  throw new Error(`no time from ${words.join(' ')}`);
}

t.test("a server's log on a terminal has the times that date shows", async (t) => {
  const directory = await temporaryDirectory(t);
  const { command, args } = daemonCommand({ directory, port: await freePort() });
  await t.test('start', async (t) => {
    const { printed, shown } = await firstTime(t, [command, ...args, '--log-level', 'info']);
    t.ok(shown.includes(printed), `${printed} is in ${shown}`);
  });
});

t.test('watch has the times that date shows', async (t) => {
  const servers = ['--servers', (await daemonFor(t)).address];
  await dqlited(['sql', ...servers, 'app', 'CREATE TABLE t (v)']);
  await t.test('a live query', async (t) => {
    const words = [program, 'watch', ...servers, 'app', 'SELECT * FROM t'];
    const { printed, shown } = await firstTime(t, words);
    t.ok(shown.includes(printed), `${printed} is in ${shown}`);
  });
});

t.test('a time without a zone means what it means to date', async (t) => {
  const times = ['2026-01-05 10:00', '2026-07-05 10:00', '2026-03-29 01:59', '2026-03-29 03:00'];
  const module = new URL('../../src/cli/point-in-time.ts', import.meta.url);
  const script = `import { parsePointInTime } from '${module}';
    console.log(process.argv.slice(1).map((text) => parsePointInTime(text, 0) / 1000).join());`;
  const node = [process.execPath, '--import=tsx', '--input-type=module', '-e', script];
  t.equal(
    execFileSync('env', [zone, ...node, ...times], { encoding: 'utf8' }).trim(),
    times.map((time) => date('-d', time, '+%s')).join(),
  );
});

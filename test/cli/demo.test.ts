// Plan: long

import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { errorTable } from '../../src/base/errors.ts';
import { claimPorts } from '../../src/cli/demo/cluster.ts';
import { DemoLoad, demoDatabase } from '../../src/cli/demo/load.ts';
import { connect } from '../../src/client/index.ts';
import { ScriptedServer } from '../client/scripted-server.ts';
import { daemonFor, program } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';

/** Outlasts the minute after which a demo gives up on its start, so that a failure shows its reason. */
const deadlineMs = 70_000;

/** Runs `dqlited demo` in a separate process, and captures its output. */
class Demo {
  output = '';
  readonly #child: ChildProcess;
  readonly #ended: Promise<number | null>;

  /** With `onTerminal`, the demo reads keypresses and draws its live view. */
  constructor(t: Test, args: readonly string[] = [], onTerminal = false) {
    const [command, words] = outside(program, ['demo', ...args]);
    const line = ['env -u NO_COLOR TERM=xterm', command, ...words].join(' ');
    this.#child = onTerminal
      ? spawn('script', ['-qfec', line, '/dev/null'], { stdio: 'pipe' })
      : spawn(command, words, { stdio: ['ignore', 'pipe', 'pipe'] });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on('data', (bytes) => {
        this.output += bytes;
      });
    }
    this.#ended = new Promise((resolve) => this.#child.once('close', resolve));
    t.teardown(() => this.#child.kill('SIGKILL'));
  }

  press(keys: string): void {
    this.#child.stdin?.write(keys);
  }

  /** Sends a signal to the demo only, not to its servers, and resolves to the exit code. */
  end(signal?: NodeJS.Signals): Promise<number | null> {
    if (signal !== undefined) this.#child.kill(signal);
    return this.#ended;
  }

  /** Waits until the output after offset `from` matches `text`, and returns the captured groups. */
  async until(text: RegExp, from = 0): Promise<string[]> {
    return until(
      () => text.exec(this.output.slice(from))?.slice(1),
      () => `${text} in ${this.output.slice(from)}`,
    );
  }

  /**
   * Returns the process ids of the three servers, which the demo prints once it has started them.
   */
  async processIds(): Promise<number[]> {
    const ids = await this.until(/kill -9 (\d+)[\s\S]*kill -9 (\d+)[\s\S]*kill -9 (\d+)/);
    return ids.map(Number);
  }
}

async function until<T>(look: () => T | undefined, wanted: () => string): Promise<T> {
  const deadline = performance.now() + deadlineMs;
  for (;;) {
    const found = look();
    if (found !== undefined) return found;
    if (performance.now() > deadline) throw new Error(`waited in vain for ${wanted()}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** Returns the data directory of the demo that a server process belongs to. */
function directoryOf(processId: number): string {
  return readFileSync(`/proc/${processId}/cmdline`, 'utf8').split('\0')[2] ?? '';
}

/** Resolves once the processes have exited and the directory has been removed. */
async function nothingRemains(processIds: readonly number[], directory: string): Promise<boolean> {
  const left = (): string[] =>
    [...processIds.map((id) => `/proc/${id}`), directory].filter(existsSync);
  return until(
    () => left().length === 0 || undefined,
    () => `the end of ${left()}`,
  );
}

const allIsThere = /\d writes were acknowledged, and every one of them is there\./;

t.test('the demo ends after the given time, and leaves nothing behind', async (t) => {
  const demo = new Demo(t, ['--seconds', '2']);
  const servers = await demo.processIds();
  const directory = directoryOf(servers[0] ?? 0);

  t.match(directory, /dqlited-demo-/);
  t.equal(await demo.end(), 0, 'exit code', { output: demo.output });
  t.match(demo.output, allIsThere);
  t.ok(await nothingRemains(servers, directory), 'nothing remains');
});

t.test('another server leads after kill -9 of the leader, and no write is lost', async (t) => {
  const demo = new Demo(t);
  const servers = await demo.processIds();
  const directory = directoryOf(servers[0] ?? 0);
  const [leader = '', before = ''] = await demo.until(/(\d) leader[^\n]*, ([\d,]+) acknowledged/);
  process.kill(servers[Number(leader) - 1] ?? 0, 'SIGKILL');
  const killedAt = demo.output.length;
  await demo.until(new RegExp(`server ${leader} is dead`), killedAt);
  // The rate is a moving average, so it can be positive before the new leader has written anything.
  const [next, after = ''] = await demo.until(
    new RegExp(
      `(\\d) leader.*; [1-9][\\d,]* writes a second, (?!${before} )([\\d,]+) acknowledged`,
    ),
    demo.output.length,
  );

  t.not(next, leader);
  t.ok(Number(after.replace(',', '')) > Number(before.replace(',', '')), `${before}, ${after}`);
  t.equal(await demo.end('SIGTERM'), 0, 'exit code', { output: demo.output });
  t.match(demo.output, allIsThere);
  t.ok(await nothingRemains(servers, directory), 'nothing remains');
});

t.test('keys kill a server and start it again', async (t) => {
  const demo = new Demo(t, [], true);
  await demo.until(/Server \d is the leader\. A write/);
  demo.press('k');
  const [dead = ''] = await demo.until(/Server (\d) is dead\. Server \d is the leader/);
  const restartedAt = demo.output.length;
  demo.press(dead);
  await demo.until(/Server \d is the leader\. A write/, restartedAt);
  demo.press('\u0003');

  t.equal(await demo.end(), 0, 'exit code', { output: demo.output });
  t.match(demo.output, allIsThere);
});

t.test('an acknowledged write that is missing counts as lost', async (t) => {
  const servers = [(await daemonFor(t)).address];
  const load = await DemoLoad.start(servers, AbortSignal.timeout(deadlineMs));
  t.teardown(() => load.close());
  await until(
    () => load.acknowledged > 10 || undefined,
    () => 'ten writes',
  );
  await load.end();
  t.match(await load.check(), { lost: 0, staleReads: 0 });
  const client = await connect({ servers, database: demoDatabase });
  await client.exec('DELETE FROM writes WHERE id = 1');
  client.close();

  t.match(await load.check(), { lost: 1, acknowledged: load.acknowledged });
});

t.test('the load starts although an election leaves its first statement in doubt', async (t) => {
  const server = await ScriptedServer.for(t);
  const start = () => DemoLoad.start([server.address], AbortSignal.timeout(deadlineMs));
  (await start()).close();
  const create = server.asked.find((sql) => sql.startsWith('CREATE TABLE'));
  server.fail(create, errorTable.leadershipLost.wire);
  (await start()).close();
  t.equal(server.asked.filter((sql) => sql === create).length, 3);
});

t.test('no server remains when the demo is killed', async (t) => {
  const demo = new Demo(t);
  const servers = await demo.processIds();
  const directory = directoryOf(servers[0] ?? 0);
  await demo.end('SIGKILL');

  t.ok(await nothingRemains(servers, directory), 'nothing remains');
});

t.test('a demo does not take the ports of one whose servers are still starting', async (t) => {
  t.equal(new Set([...(await claimPorts()), ...(await claimPorts())]).size, 6);
});

import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { daemonCommand } from '../../support/daemon.ts';
import {
  type ServerCommand,
  type ServerProcess,
  startServer,
} from '../../support/server-process.ts';
import { numberSetting } from '../../support/settings.ts';
import { noDiskHandover } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { cNodeCommand } from '../interop/c-node.ts';
import { disagreements } from './images.ts';
import { type Kind, MixedCluster } from './mixed-cluster.ts';

const page = readFileSync(
  join(import.meta.dirname, '../../../docs/operations/migration.md'),
  'utf8',
);

/** The address 10.0.0.N:9001 in docs/operations/migration.md maps to local port firstPort + N. */
const firstPort = 21980;
/** Few enough log entries that the new servers need a snapshot to catch up with the workloads. */
const snapshotEvery = numberSetting('MIGRATION_SNAPSHOTS', { short: 80, full: 80, nightly: 200 });

/** How a command fails if an election interrupts it, or if a server is too slow to respond. */
const transientFailure =
  /not (the )?leader|lost leadership|leadership lost|transfer failed|leads instead of|found no leader|deadline passed|connection to |closed the connection|Resource not found/;
/** How a repeated command fails if the interrupted one has taken effect. */
const alreadyDone = /already in use|no server \S+ in the cluster|server ID is not valid/;

/** Executes the commands in docs/operations/migration.md on this machine. */
export class Operator {
  readonly #t: Test;
  readonly #directory: string;
  readonly #servers = new Map<number, ServerProcess>();
  #exportedServers = '';
  /** The arguments of the last `cluster transfer`. */
  #transfer: readonly string[] = [];

  private constructor(t: Test, directory: string) {
    this.#t = t;
    this.#directory = directory;
  }

  /** Starts with three C servers, at 10.0.0.1 to 10.0.0.3. */
  static async ofCCluster(t: Test): Promise<Operator> {
    const options = { firstPort: firstPort + 1, snapshotEvery };
    const cluster = await MixedCluster.create(t, options);
    const operator = new Operator(t, cluster.directory);
    t.teardown(() => operator.stopAllBut([]));
    for (let servers = 0; servers < 3; servers++) {
      const { port, process } = await cluster.add('C');
      operator.#servers.set(port - firstPort, process);
    }
    return operator;
  }

  /**
   * Finds addresses in docs/operations/migration.md, and translates them to local ones.
   * @param pattern a regular expression whose first group captures the comma-separated addresses
   */
  addressesOf(pattern: string): string[] {
    return here(new RegExp(pattern).exec(page)?.[1] ?? '').split(',');
  }

  /** Executes every command of a section in order, and awaits `afterEach` after each one. */
  async follow(heading: string, afterEach: () => Promise<void>): Promise<void> {
    const section = page.split(/^## /m).find((part) => part.startsWith(heading)) ?? '';
    const blocks = [...section.matchAll(/^```\w+\n(.*?)^```/gms)].map(([, block = '']) => block);
    for (const line of blocks.join('').trim().split('\n')) {
      await this.#execute(here(line));
      await afterEach();
    }
  }

  /**
   * Describes a crashed server of this kind, or returns undefined if there is none. In
   * docs/operations/migration.md, the C servers are the ones at 10.0.0.N with N below 10.
   */
  endedByItself(kind: Kind): string | undefined {
    const servers = [...this.#servers].filter(([number]) => number < 10 === (kind === 'C'));
    const lost = servers.find(([, { running }]) => !running);
    return lost && `the ${kind} server at 10.0.0.${lost[0]} ${lost[1].ending}`;
  }

  /** Kills all servers except those at 10.0.0.N for each N in `numbers`. */
  async stopAllBut(numbers: readonly number[]): Promise<void> {
    for (const [number, server] of this.#servers) {
      if (numbers.includes(number)) continue;
      this.#servers.delete(number);
      await server.kill();
    }
  }

  /**
   * Checks that all running servers have identical copies of the database, with `rows` distinct
   * rows. Returns the discrepancies found.
   */
  lost(database: string, rows: number): Promise<string[]> {
    const addresses = [...this.#servers.values()].map(({ address }) => address);
    const query = 'SELECT count(*), count(DISTINCT n) FROM load';
    return disagreements(addresses, database, query, `${rows}|${rows}`);
  }

  /** Executes one line of a code block in docs/operations/migration.md. */
  async #execute(line: string): Promise<void> {
    const [command = '', comment = ''] = line.split('#').map((part) => part.trim());
    const [program = '', ...args] = command.split(/[ (,)]+/);
    if (command.startsWith('export DQLITED_SERVERS=')) {
      this.#exportedServers = command.split('=')[1] ?? '';
    } else if (program === 'dqlite_node_create') {
      const [id, address = ''] = args;
      await this.#startC(Number(id), portOf(address));
    } else if (args[0] === 'start') {
      await this.#startDqlited(command.split(' ').slice(1));
    } else if (comment !== '' && args[1] === 'list') {
      await this.#untilListShows(comment);
    } else if (args[1] === 'transfer' && args[2] !== undefined) {
      this.#transfer = args;
      await this.#keepLeader();
    } else if (program === 'dqlited') {
      await this.#keepLeader();
      await this.#dqlited(args);
      if (args[1] === 'transfer') this.#transfer = args;
    } else throw new Error(`this test does not know a command of the document: ${line}`);
  }

  async #startC(id: number, port: number): Promise<void> {
    const directory = this.#directoryFor(port);
    await this.#start(cNodeCommand({ id, port, directory }));
  }

  async #startDqlited(args: readonly string[]): Promise<void> {
    const port = portOf(args[args.indexOf('--address') + 1] ?? '');
    const { command } = daemonCommand({ directory: '', port });
    const flags = args.with(args.indexOf('--data-dir') + 1, this.#directoryFor(port));
    await this.#start({
      command,
      args: [...flags, ...noDiskHandover],
      port,
      ready: 'ready',
    });
  }

  async #start(command: ServerCommand): Promise<void> {
    this.#servers.set(command.port - firstPort, await startServer(command));
  }

  #directoryFor(port: number): string {
    const directory = join(this.#directory, `at-${port}-${this.#servers.size}`);
    mkdirSync(directory);
    return directory;
  }

  /**
   * Runs the last `cluster transfer` unless the server that it names is the leader. The steps after
   * it rely on that leader, which an election on a busy machine can replace.
   */
  async #keepLeader(): Promise<void> {
    const [, , wanted] = this.#transfer;
    if (wanted === undefined) return;
    const leader = await this.#dqlited(['cluster', 'leader']);
    if (leader.trim() !== wanted) await this.#dqlited(this.#transfer);
  }

  /** Runs a command and returns its output. Like an operator, repeats it after a transient failure. */
  async #dqlited(args: readonly string[]): Promise<string> {
    let [output, failure] = ['', ''];
    await until(
      async () => {
        const { code, out, err } = await dqlited([...args, '--servers', this.#exportedServers]);
        output = out;
        if (code === 0 || (failure !== '' && alreadyDone.test(err))) return true;
        failure = `dqlited ${args.join(' ')} failed: ${err.trim()}`;
        const crash = this.endedByItself('C') ?? this.endedByItself('dqlited');
        if (crash !== undefined) throw new Error(`${crash}, and ${failure}`);
        if (!transientFailure.test(err)) throw new Error(failure);
        this.#t.comment(failure);
        return false;
      },
      () => failure,
      3,
    );
    return output;
  }

  /**
   * Waits until `dqlited cluster list` shows the roles in `comment`, a shell comment from
   * docs/operations/migration.md such as "3 voters, 1 standby".
   */
  async #untilListShows(comment: string): Promise<void> {
    let list = '';
    await until(
      async () => {
        await this.#keepLeader();
        list = await this.#dqlited(['cluster', 'list']);
        return [...comment.matchAll(/(\d+) (voter|standby|spare)/g)].every(
          ([, count, role = '']) => list.split(` ${role} `).length - 1 === Number(count),
        );
      },
      () => `${comment}; the list is\n${list}`,
    );
  }
}

/** Translates the addresses used in docs/operations/migration.md to local ones. */
function here(line: string): string {
  return line.replace(/10\.0\.0\.(\d+):9001/g, (_, n) => `127.0.0.1:${firstPort + Number(n)}`);
}

function portOf(address: string): number {
  return Number(/:(\d+)/.exec(address)?.[1]);
}

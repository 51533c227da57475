import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { dialWithNode } from '../../../src/wire/socket.ts';
import { dialWithTls } from '../../../src/wire/tls.ts';
import { TestAuthority } from '../../../test/support/certificates.ts';
import { daemonCommand } from '../../../test/support/daemon.ts';
import { launchServer, type ServerProcess } from '../../../test/support/server-process.ts';
import { TestCluster } from '../../../test/support/test-cluster.ts';
import { interfaces, type Link, type Target } from '../cliffs/links.ts';
import { environment } from '../systems/kinds.ts';
import type { Build } from './builds.ts';
import type { Inputs } from './inputs.ts';
import { Meter, type Usage } from './meter.ts';

/** The servers that a workload needs. The default is one, in plain text. */
export interface Setup {
  readonly servers?: 3;
  readonly flags?: readonly string[];
  readonly hasArchive?: true;
  /** Only links through the TypeScript client have the certificates. */
  readonly hasTls?: true;
  /** Whether followers relay the dqlite protocol, instead of naming the leader. */
  readonly hasRelays?: true;
}

/** How a link reaches the database `app`. The default is the TypeScript client, on the leader. */
export interface Route {
  readonly via?: keyof typeof interfaces;
  readonly onFollower?: true;
}

/** What a piece of work has cost. */
export interface Cost {
  readonly serverCpuMs: number;
  readonly serverMegabytes: number;
  readonly commandCpuMs: number;
  readonly commandMegabytes: number;
}

/** New servers of one build, for one workload, with the clients and commands that use them. */
export class Site {
  readonly inputs: Inputs;
  readonly cluster: TestCluster;
  /** The working directory of the commands. */
  readonly directory = mkdtempSync(join(tmpdir(), 'dqlited-regress-'));
  readonly archive = join(this.directory, 'archive');
  readonly #program: string;
  readonly #setup: Setup;
  readonly #cleanups: (() => unknown)[] = [];
  readonly #launched: ServerProcess[] = [];
  readonly #finished: Usage[] = [];
  #secure: Target['secure'];
  #isClosed = false;

  constructor({ program }: Build, setup: Setup, inputs: Inputs) {
    this.inputs = inputs;
    this.#program = program;
    this.#setup = setup;
    this.cluster = TestCluster.in(this.directory, [
      // Busy polling would count idle time as CPU time.
      ...['--busy-poll', '0'],
      ...(setup.hasArchive ? ['--backup-to', this.archive] : []),
      ...(setup.flags ?? []),
    ]);
  }

  async start(): Promise<void> {
    const { hasRelays, hasTls, servers = 1 } = this.#setup;
    const tlsFlags = hasTls ? await this.#issueCertificates() : [];
    this.cluster.commandLine = ({ flags = [], ...place }) => {
      this.#checkOpen();
      const relay = hasRelays ? ['--client-address', `127.0.0.1:${place.port}`] : [];
      const all = [...flags, ...tlsFlags, ...relay];
      return daemonCommand({ ...place, command: this.#program, flags: all });
    };
    await this.cluster.populate(servers);
  }

  async #issueCertificates(): Promise<readonly string[]> {
    const authority = await TestAuthority.create(this.directory);
    const tls = (await authority.issue('client', false)).texts;
    this.#secure = { tls, token: '' };
    this.cluster.dial = dialWithTls(dialWithNode, tls);
    return (await authority.issue('server', true)).flags;
  }

  /** Opens a link, which is closed with the site. */
  async link({ via = 'client', onFollower }: Route = {}): Promise<Link> {
    const leader = await this.cluster.leader();
    const { address } = this.cluster.nodes.find((node) => onFollower && node !== leader) ?? leader;
    const link = await interfaces[via]({ address, database: 'app', secure: this.#secure });
    this.teardown(() => link.close());
    return link;
  }

  /**
   * Runs a command to its end, and returns its output.
   * @param input the file to read as stdin
   */
  async dqlited(args: readonly string[], input = '/dev/null'): Promise<string> {
    this.#checkOpen();
    const usageFile = join(this.directory, 'usage');
    const stdin = openSync(input, 'r');
    // GNU time also counts the command's children, such as the program of `dqlited run`.
    const child = spawn('time', ['-f', '%U %S %M', '-o', usageFile, this.#program, ...args], {
      cwd: this.directory,
      // biome-ignore lint/style/noProcessEnv: the command inherits the environment
      env: { ...process.env, ...this.#environment() },
      stdio: [stdin, 'pipe', 'pipe'],
      detached: true,
    });
    closeSync(stdin);
    this.teardown(() => {
      const isRunning = child.exitCode === null && child.signalCode === null;
      if (child.pid !== undefined && isRunning) process.kill(-child.pid, 'SIGKILL');
    });
    const [[code], output = '', errors] = await Promise.all([
      once(child, 'exit'),
      ...[child.stdout, child.stderr].map((stream) => (stream ? text(stream) : '')),
    ]);
    if (code !== 0) throw new Error(`dqlited ${args[0]} exited with ${code}: ${errors}`);
    const [user = 0, system = 0, kibibytes = 0] = readFileSync(usageFile, 'utf8')
      .split(' ')
      .map(Number);
    this.#finished.push({ cpuMs: 1000 * (user + system), megabytes: kibibytes * 1.024e-3 });
    return output;
  }

  /** Starts a command that keeps running, and waits until it prints "ready". */
  async launch(args: readonly string[]): Promise<ServerProcess> {
    this.#checkOpen();
    const command = { command: this.#program, args, port: 0, ready: 'ready' };
    const { server, ready } = launchServer({ ...command, environment: this.#environment() });
    this.#launched.push(server);
    await ready;
    return server;
  }

  #environment(): Record<string, string> {
    return { ...environment, DQLITED_SERVERS: this.cluster.addresses.join() };
  }

  /** Starts to measure, and returns a function that reports the cost since then. */
  async measure(): Promise<() => Promise<Cost>> {
    const runningServers = () => this.cluster.running.map((node) => node.process);
    await new Meter(runningServers).untilQuiet();
    const servers = new Meter(runningServers);
    const launched = new Meter(() => this.#launched.filter(({ running }) => running));
    this.#finished.length = 0;
    const alive = runningServers();
    return async () => {
      await servers.untilQuiet();
      const dead = alive.find(({ running }) => !running);
      if (dead !== undefined) throw new Error(`a server ${dead.ending}: ${dead.log().slice(-500)}`);
      const { cpuMs, megabytes } = servers.usage();
      const commands = [launched.usage(), ...this.#finished];
      return {
        serverCpuMs: cpuMs,
        serverMegabytes: megabytes,
        commandCpuMs: commands.reduce((sum, one) => sum + one.cpuMs, 0),
        commandMegabytes: Math.max(...commands.map((one) => one.megabytes)),
      };
    };
  }

  /** Has `cleanup` called when the site closes. */
  teardown(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  /** Ends everything, even in the middle of an operation. */
  async close(): Promise<void> {
    this.#isClosed = true;
    // These are not awaited, because a client may wait for a server that hangs.
    void Promise.allSettled(this.#cleanups.map(async (cleanup) => cleanup()));
    await Promise.all([this.cluster.kill(), ...this.#launched.map((one) => one.kill())]);
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  /** Keeps a workload that has been abandoned from starting more processes. */
  #checkOpen(): void {
    if (this.#isClosed) throw new Error('the site is closed');
  }
}

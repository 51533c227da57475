import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { isolatedNetworks } from '../../support/networks.ts';
import { outside } from '../../support/outside.ts';
import { launchServer, type ServerProcess } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';
import { root } from './page.ts';

const execute = promisify(execFile);

/**
 * Simulates one of the machines in the manual, using a network namespace with the IP address that
 * the manual gives it. Loopback would not do, because a server on loopback accepts commands that it
 * rejects on a network. A temporary directory replaces the machine's /var/lib, and all hosts share
 * /mnt.
 */
export class Host {
  readonly ip: string;
  readonly home: string;
  readonly #base: string;
  readonly #network: string;
  /** Shell lines that run before each command, like a profile. */
  readonly #profile: string[];
  #server: { readonly server: ServerProcess; readonly ready: Promise<void> } | undefined;

  /**
   * Creates the machines 10.0.0.N for the given numbers. Their servers are killed when the test
   * ends.
   */
  static async at(t: Test, ...numbers: number[]): Promise<Host[]> {
    const base = await temporaryDirectory(t);
    const ips = numbers.map((number) => `10.0.0.${number}`);
    const networks = await isolatedNetworks(t, ips);
    const hosts = ips.map((ip, at) => new Host(base, ip, networks[at] ?? ''));
    t.teardown(() => Promise.all(hosts.map((host) => host.kill())));
    return hosts;
  }

  private constructor(base: string, ip: string, network: string) {
    this.ip = ip;
    this.home = join(base, ip, 'home');
    this.#base = base;
    this.#network = network;
    for (const directory of [
      this.home,
      this.#here('/var/lib/'),
      this.#here('/mnt/'),
      this.#here('/etc/dqlited/'),
    ]) {
      mkdirSync(directory, { recursive: true });
    }
    this.#profile = [
      `cd ${this.home}`,
      `export PATH=${dirname(program)}:$PATH AWS_EC2_METADATA_DISABLED=true`,
      'sudo() { "$@"; }',
      `scp() { cp "$1" "${base}/\${2/://home/}" "$3"; }`,
    ];
  }

  /**
   * Runs the lines of a code block, and returns their output. A line that starts a server runs in
   * the background.
   */
  async type(block: string): Promise<string> {
    let output = '';
    for (const line of block.trim().split('\n')) {
      if (line.startsWith('export ')) this.#profile.push(this.#here(line));
      else if (line.startsWith('sudo systemctl ')) await this.#controlService(line);
      else if (line.startsWith('dqlited start ')) this.launch(line);
      else output += (await execute(...outside('ip', this.#shell(line)))).stdout;
    }
    return output;
  }

  /** Emulates `systemctl start`, `stop` and `restart` for the package's unit. */
  async #controlService(line: string): Promise<void> {
    if (!line.includes(' start ')) await this.#server?.server.stop();
    if (line.includes(' stop ')) return;
    const unit = readFileSync(join(root, 'packaging/dqlited.service'), 'utf8');
    this.launch(/^ExecStart=\/usr\/bin\/(.*)$/m.exec(unit)?.[1] ?? 'false');
    const socket = this.#here('/var/lib/dqlited/control.sock');
    const hasStarted = () => existsSync(socket) || this.#server?.server.running !== true;
    await until(hasStarted, () => `the service starts on ${this.ip}`);
  }

  /** Retries a command until it succeeds and prints `wanted`. */
  async expect(line: string, wanted: RegExp): Promise<void> {
    let output = '';
    const isPrinted = async (): Promise<boolean> => {
      try {
        output = await this.type(line);
        if (wanted.test(output)) return true;
      } catch (error) {
        output = String(error);
      }
      // Each attempt starts a program, which takes CPU time from the work that is being waited for.
      return pause(1000, false);
    };
    await until(isPrinted, () => `${line} prints ${wanted} on ${this.ip}, not ${output}`);
  }

  /**
   * Returns the current time, for `restore --at`. If the wall clock gains ten seconds on the
   * monotonic clock between two writes, as it does while the test clock waits for the machine, the
   * archive refuses the times that were skipped. This therefore chooses a time between two writes
   * during which the clocks agreed.
   */
  async restorableMoment(): Promise<string> {
    const write = () => this.type('dqlited sql app "CREATE TABLE mark (x); DROP TABLE mark"');
    const offsetMs = () => Date.now() - performance.now();
    let moment = '';
    await until(
      async () => {
        const beforeMs = offsetMs();
        await write();
        moment = new Date().toISOString();
        await write();
        return offsetMs() - beforeMs < 9000;
      },
      () => 'two writes without a clock jump between them',
    );
    return moment;
  }

  /** Starts a program in the background. The program must print "ready" once it has started. */
  launch(line: string): void {
    const args = this.#shell(`exec ${line}`);
    this.#server = launchServer({ command: 'ip', args, port: 9001, ready: 'ready' });
    // Suppress the unhandled rejection. Callers of `ready` still see the failure.
    this.#server.ready.catch(() => {});
  }

  /**
   * Waits until the most recently started program is ready. Rejects with its log if it exits first.
   */
  async ready(): Promise<ServerProcess> {
    if (this.#server === undefined) throw new Error(`no server was started on ${this.ip}`);
    await this.#server.ready;
    return this.#server.server;
  }

  async kill(): Promise<void> {
    await this.#server?.server.kill();
  }

  /** Writes one of the manual's example files to this host's home directory. */
  write(name: string, text: string): void {
    writeFileSync(join(this.home, name), this.#here(text));
  }

  #shell(line: string): string[] {
    const script = [...this.#profile, this.#here(line)].join('\n');
    return ['netns', 'exec', this.#network, 'bash', '-ec', script];
  }

  /**
   * Rewrites the absolute paths that the manual uses, such as /var/lib, to point into this host's
   * temporary directory.
   */
  #here(text: string): string {
    return text.replace(/(?<![\w./-])\/(var\/lib|mnt|etc\/dqlited)\//g, (path, directory) =>
      join(this.#base, directory === 'mnt' ? '' : this.ip, path),
    );
  }
}

/** Waits until the servers of all hosts are ready. */
export function allReady(hosts: readonly Host[]): Promise<ServerProcess[]> {
  return Promise.all(hosts.map((host) => host.ready()));
}

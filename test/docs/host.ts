import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { temporaryDirectory } from '../support/daemon.ts';
import { isolatedNetworks } from '../support/networks.ts';
import { outside } from '../support/outside.ts';
import { launchServer, type ServerProcess } from '../support/server-process.ts';
import { until } from '../support/until.ts';
import { root } from './page.ts';

const execute = promisify(execFile);

/**
 * A machine of the pages, with its real address in a network namespace. On loopback a server would accept commands that it refuses in
 * a network. A folder stands for the machine's /var/lib, and all hosts share /mnt.
 */
export class Host {
  readonly ip: string;
  readonly home: string;
  readonly #base: string;
  readonly #network: string;
  /** The lines that precede each command. */
  readonly #profile: string[];
  #server: { readonly server: ServerProcess; readonly ready: Promise<void> } | undefined;

  /** The machines 10.0.0.N for these numbers N. The end of the test kills their servers. */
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
    for (const folder of [
      this.home,
      this.#here('/var/lib/'),
      this.#here('/mnt/'),
      this.#here('/etc/dqlited/'),
    ]) {
      mkdirSync(folder, { recursive: true });
    }
    this.#profile = [
      `cd ${this.home}`,
      `export PATH=${root}/bin:$PATH AWS_EC2_METADATA_DISABLED=true`,
      'sudo() { "$@"; }',
      `scp() { cp "$1" "${base}/\${2/://home/}" "$3"; }`,
    ];
  }

  /** Types the lines of a block. A server that one of them starts goes on in the background. @returns the output of the other lines */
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

  /** Does what `systemctl start`, `stop` and `restart` do with the unit of the package. */
  async #controlService(line: string): Promise<void> {
    if (!line.includes(' start ')) await this.#server?.server.stop();
    if (line.includes(' stop ')) return;
    const unit = readFileSync(join(root, 'packaging/dqlited.service'), 'utf8');
    this.launch(/^ExecStart=\/usr\/bin\/(.*)$/m.exec(unit)?.[1] ?? 'false');
    const socket = this.#here('/var/lib/dqlited/control.sock');
    const hasStarted = () => existsSync(socket) || this.#server?.server.running !== true;
    await until(hasStarted, () => `the service starts on ${this.ip}`);
  }

  /** Types a command until it succeeds and prints `wanted`. */
  async expect(line: string, wanted: RegExp): Promise<void> {
    let output = '';
    const isPrinted = async (): Promise<boolean> => {
      try {
        output = await this.type(line);
        return wanted.test(output);
      } catch (error) {
        output = String(error);
        return false;
      }
    };
    await until(isPrinted, () => `${line} prints ${wanted} on ${this.ip}, not ${output}`);
  }

  /** Starts a program in the background. The program prints "ready" first. */
  launch(line: string): void {
    const args = this.#shell(`exec ${line}`);
    this.#server = launchServer({ command: 'ip', args, port: 9001, ready: 'ready' });
    // `ready` reports a failure.
    this.#server.ready.catch(() => {});
  }

  /** Waits for the program that was started last. Rejects, with its log, when the program has ended before. */
  async ready(): Promise<ServerProcess> {
    if (this.#server === undefined) throw new Error(`no server was started on ${this.ip}`);
    await this.#server.ready;
    return this.#server.server;
  }

  async kill(): Promise<void> {
    await this.#server?.server.kill();
  }

  /** Writes a file of a page into the home folder. */
  write(name: string, text: string): void {
    writeFileSync(join(this.home, name), this.#here(text));
  }

  #shell(line: string): string[] {
    const script = [...this.#profile, this.#here(line)].join('\n');
    return ['netns', 'exec', this.#network, 'bash', '-ec', script];
  }

  /** Translates the paths of a page. */
  #here(text: string): string {
    return text.replace(/(?<![\w./-])\/(var\/lib|mnt|etc\/dqlited)\//g, (path, folder) =>
      join(this.#base, folder === 'mnt' ? '' : this.ip, path),
    );
  }
}

/** Waits until the servers of all hosts are ready. */
export function allReady(hosts: readonly Host[]): Promise<ServerProcess[]> {
  return Promise.all(hosts.map((host) => host.ready()));
}

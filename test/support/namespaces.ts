import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { Test } from 'tap';
import { askControl } from '../../src/observe/control.ts';
import type { Status } from '../../src/observe/status.ts';
import { program, temporaryDirectory } from './daemon.ts';
import { type ServerProcess, startServer } from './server-process.ts';
import { noDiskHandover } from './test-cluster.ts';

const port = 9001;

/**
 * Tries to create a network namespace. Returns undefined on success, or the command that is not
 * permitted.
 */
export function namespacesMissing(): string | undefined {
  const name = `dqlited-try-${process.pid}`;
  try {
    ip('netns', 'add', name);
    ip('link', 'add', `dt${process.pid}`, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name);
    return undefined;
  } catch {
    return `not permitted: ip netns add ${name} && ip link add dt0 type veth peer name eth0 netns ${name}`;
  } finally {
    try {
      ip('netns', 'del', name);
    } catch {}
  }
}

/**
 * A server in its own network namespace. `ip` and `process` change when it moves to another
 * address.
 */
export interface Host {
  readonly number: number;
  ip: string;
  readonly address: string;
  readonly directory: string;
  process: ServerProcess;
}

/**
 * Servers in network namespaces that are connected by a bridge, so that a test can partition them.
 * Clients run in the test's namespace, and can always reach every server.
 */
export class SeparateHosts {
  readonly hosts: Host[] = [];
  /** Included in the namespace and link names, so that tests can run concurrently. */
  readonly #name = process.pid % 10_000;
  readonly #subnet = `10.${100 + (process.pid % 100)}.${Math.floor(process.pid / 100) % 250}`;
  readonly #base: string;
  readonly #flags: readonly string[];
  /** The numbers of the namespaces that have no server. */
  readonly #machines: number[] = [];

  private constructor(base: string, flags: readonly string[]) {
    this.#base = base;
    this.#flags = [...noDiskHandover, ...flags];
  }

  /** Starts `count` servers, which form a new cluster. */
  static async start(t: Test, count: number, flags: readonly string[]): Promise<SeparateHosts> {
    const all = new SeparateHosts(await temporaryDirectory(t), flags);
    t.teardown(() => all.#remove());
    const bridge = all.#bridge;
    ip('link', 'add', bridge, 'type', 'bridge');
    ip('addr', 'add', `${all.#subnet}.254/24`, 'dev', bridge);
    ip('link', 'set', bridge, 'up');
    const numbers = Array.from({ length: count }, (_, at) => at + 1);
    await Promise.all(numbers.map((number) => all.#add(number, count)));
    all.hosts.sort((a, b) => a.number - b.number);
    return all;
  }

  /**
   * Kills all servers, gives each host the next one's address, and restarts the servers with the
   * same commands.
   */
  async exchangeAddresses(): Promise<void> {
    const { hosts } = this;
    await Promise.all(hosts.map((host) => host.process.kill()));
    const addresses = hosts.map((_, at) => hosts[(at + 1) % hosts.length]?.ip ?? '');
    for (const { number } of hosts) {
      ip('-n', this.#namespace(number), 'addr', 'flush', 'dev', 'eth0');
    }
    for (const [at, host] of hosts.entries()) {
      host.ip = addresses[at] ?? '';
      ip('-n', this.#namespace(host.number), 'addr', 'add', `${host.ip}/24`, 'dev', 'eth0');
    }
    // Clients would otherwise send to the old hosts until their ARP entries expire, for up to 45 s.
    ip('neigh', 'flush', 'dev', this.#bridge);
    await Promise.all(
      hosts.map(async (host) => {
        host.process = await this.#start(host.number, hosts.length);
      }),
    );
  }

  /** Starts a server again that has been killed. */
  async restart(host: Host): Promise<void> {
    host.process = await this.#start(host.number, this.hosts.length);
  }

  /** Adds a namespace for clients. While it is disconnected, its packets are dropped silently. */
  addMachine(): { readonly prefix: string[]; setConnected(isConnected: boolean): void } {
    const number = 100 + this.#machines.length;
    this.#machines.push(number);
    const link = this.#connect(number);
    return {
      prefix: ['ip', 'netns', 'exec', this.#namespace(number)],
      setConnected: (is) =>
        ip('link', 'set', link, ...(is ? ['master', this.#bridge] : ['nomaster'])),
    };
  }

  get addresses(): string[] {
    return this.hosts.map(({ address }) => address);
  }

  /**
   * Partitions `some` from the other hosts. Packets are dropped silently, so connections stay open.
   */
  cut(some: readonly Host[]): void {
    this.#routes('add', some);
  }

  /** Undoes `cut` for the same hosts. */
  heal(some: readonly Host[]): void {
    this.#routes('del', some);
  }

  status(host: Host): Promise<Status> {
    return askControl(host.directory, 'status', 10_000);
  }

  get #bridge(): string {
    return `dqb${this.#name}`;
  }

  #namespace(number: number): string {
    return `dq${this.#name}-${number}`;
  }

  #routes(verb: 'add' | 'del', some: readonly Host[]): void {
    for (const one of some) {
      for (const other of this.hosts) {
        if (some.includes(other)) continue;
        for (const [from, to] of [
          [one, other],
          [other, one],
        ] as const) {
          ip('-n', this.#namespace(from.number), 'route', verb, 'blackhole', `${to.ip}/32`);
        }
      }
    }
  }

  /** Creates a namespace on the bridge, and returns the name of its link. */
  #connect(number: number): string {
    const namespace = this.#namespace(number);
    const link = `dqv${this.#name}-${number}`;
    const address = `${this.#subnet}.${number}`;
    ip('netns', 'add', namespace);
    ip('link', 'add', link, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace);
    ip('link', 'set', link, 'master', this.#bridge, 'up');
    ip('-n', namespace, 'addr', 'add', `${address}/24`, 'dev', 'eth0');
    ip('-n', namespace, 'link', 'set', 'eth0', 'up');
    ip('-n', namespace, 'link', 'set', 'lo', 'up');
    return link;
  }

  async #add(number: number, count: number): Promise<void> {
    this.#connect(number);
    const server = await this.#start(number, count);
    this.hosts.push({
      number,
      ip: `${this.#subnet}.${number}`,
      get address() {
        return `${this.ip}:${port}`;
      },
      directory: this.#directory(number),
      process: server,
    });
  }

  #directory(number: number): string {
    return join(this.#base, String(number));
  }

  /** Starts a server. All servers get the same flags, except for the data directory. */
  #start(number: number, count: number): Promise<ServerProcess> {
    const list = Array.from({ length: count }, (_, at) => `${this.#subnet}.${at + 1}:${port}`);
    const args = [
      ...['start', '--insecure', '--data-dir', this.#directory(number)],
      ...['--cluster', list.join(), ...this.#flags],
    ];
    return startServer({
      command: 'ip',
      args: ['netns', 'exec', this.#namespace(number), program, ...args],
      port,
      ready: 'ready',
    });
  }

  async #remove(): Promise<void> {
    for (const { process: server } of this.hosts) await server.kill();
    for (const { number } of this.hosts) ip('netns', 'del', this.#namespace(number));
    for (const number of this.#machines) ip('netns', 'del', this.#namespace(number));
    ip('link', 'del', this.#bridge);
  }
}

function ip(...args: string[]): void {
  execFileSync('ip', args, { stdio: 'pipe' });
}

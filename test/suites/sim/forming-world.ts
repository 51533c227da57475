import type { ServerId } from '../../../src/base/ids.ts';
import type { Random } from '../../../src/base/random.ts';
import { type ClusterEntry, Formation } from '../../../src/cluster/forming/formation.ts';
import type { Server } from '../../../src/protocol/log.ts';
import type { Founding, Report } from '../../../src/protocol/report.ts';
import { Violation } from './violation.ts';
import { VirtualClock } from './virtual-clock.ts';

/** A data directory, which can only be lost as a whole. */
interface Directory {
  readonly id: ServerId;
  /** The cluster whose log the directory holds, once that log is on disk. */
  cluster: Cluster | undefined;
  founding: Founding | undefined;
  /** The number of acknowledged writes that the directory holds. */
  writes: number;
  lost: boolean;
}

/**
 * A cluster that has been created. Raft itself is not simulated: the model simply assumes that a
 * cluster makes progress whenever a majority of its voters is running.
 */
interface Cluster {
  readonly name: string;
  voters: Directory[];
  /** The number of acknowledged writes. */
  acknowledged: number;
}

interface Host {
  readonly address: string;
  directory: Directory;
  /**
   * The running server process, or undefined while it is down. Each restart creates a new object,
   * so callbacks can detect a restart by comparing identity.
   */
  process: { formation: Formation | undefined } | undefined;
}

/** The faults to inject into a run. */
export interface FormingFaults {
  /** The number of hosts that may lose their data directories, counted from the first host. */
  readonly losing: number;
  readonly untilMs: number;
  /**
   * The maximum delay of a slow message. Messages are slowed only before `untilMs`, the time at
   * which all faults end.
   */
  readonly latencyMs: number;
  /** The order in which the hosts first start. */
  readonly order: readonly number[];
}

/** How long a server waits for a response. */
const patienceMs = 4000;

/**
 * Simulates servers that start with empty directories and share one cluster list. They crash, lose
 * their directories and drop messages. Checks that they never form two clusters, and that no
 * acknowledged write is lost.
 */
export class FormingWorld {
  readonly clock = new VirtualClock();
  readonly #random: Random;
  readonly #hosts: Host[];
  readonly #clusters = new Map<string, Cluster>();
  readonly #faults: FormingFaults;
  #lastName = 0;
  failure: Violation | undefined;
  readonly lines: string[] = [];

  constructor(random: Random, count: number, faults: FormingFaults) {
    this.#random = random;
    this.#faults = faults;
    this.#hosts = Array.from({ length: count }, (_, at) => ({
      address: `host${at}:9001`,
      directory: this.#newDirectory(),
      process: undefined,
    }));
    let startMs = 0;
    for (const at of faults.order) {
      startMs += random.int(0, 1500);
      this.clock.after(startMs, () => this.#start(this.#hosts[at] as Host));
    }
    if (faults.untilMs > 0) this.#disturb();
    this.#work();
  }

  /** Whether all servers belong to one working cluster. */
  get isDone(): boolean {
    const [first] = this.#hosts;
    const cluster = first?.directory.cluster;
    return (
      this.clock.now() > this.#faults.untilMs &&
      cluster !== undefined &&
      this.#works(cluster) &&
      this.#hosts.every((host) => host.process !== undefined && host.directory.cluster === cluster)
    );
  }

  #newDirectory(): Directory {
    const id = BigInt(this.#random.int(1, 2 ** 40)) as ServerId;
    return { id, cluster: undefined, founding: undefined, writes: 0, lost: false };
  }

  #log(line: string): void {
    this.lines.push(`${Math.round(this.clock.now())} ${line}`);
  }

  #start(host: Host): void {
    if (host.process !== undefined) return;
    const { address, directory } = host;
    const { id } = directory;
    const life: { formation: Formation | undefined } = { formation: undefined };
    host.process = life;
    this.#log(`${address} starts as ${id}`);
    if (directory.cluster !== undefined) return;
    const list = this.#hosts.map((one) => one.address);
    const formation = new Formation({
      self: { version: '', id, address, list },
      rules: { atLeast: list.length, voters: list.length, standbys: 0 },
      entries: list,
      behind: async () => undefined,
      ask: (to, proposal) => this.#ask(host, to, proposal),
      newName: () => `c${++this.#lastName}`,
      clock: {
        now: () => this.clock.now(),
        after: (ms, run) => this.clock.after(ms, () => host.process === life && run()),
        nextTurn: (run) => this.clock.nextTurn(run),
      },
      waiting: () => {},
    });
    life.formation = formation;
    void formation.run(new AbortController().signal).then((way) => {
      if (host.process === life) this.#enter(host, life, way);
    });
  }

  /**
   * Makes the server bootstrap its log or join a cluster. A crash before the write completes leaves
   * nothing on disk.
   */
  #enter(host: Host, life: Host['process'], way: ClusterEntry): void {
    this.clock.after(this.#random.int(0, 300), () => {
      if (host.process !== life || life === undefined) return;
      if (way.kind === 'join') {
        if (this.#join(host, this.#clusters.get(way.cluster ?? ''))) life.formation = undefined;
        else this.#enter(host, life, way);
        return;
      }
      const { founding } = way;
      let cluster = this.#clusters.get(founding.cluster);
      if (cluster === undefined) {
        cluster = { name: founding.cluster, voters: [], acknowledged: 0 };
        this.#clusters.set(founding.cluster, cluster);
        cluster.voters = founding.founders.map((founder) => this.#directoryOf(founder));
      }
      host.directory.cluster = cluster;
      host.directory.founding = founding;
      life.formation = undefined;
      this.#log(`${host.address} has the log of ${cluster.name}`);
    });
  }

  readonly #directories = new Map<ServerId, Directory>();

  #directoryOf({ id }: Server): Directory {
    const found = this.#hosts.find(({ directory }) => directory.id === id)?.directory;
    return found ?? this.#directories.get(id) ?? { ...this.#newDirectory(), id, lost: true };
  }

  /**
   * Adds the host to the cluster, replacing the member that had its address. This requires a
   * working majority of the remaining voters.
   */
  #join(host: Host, cluster: Cluster | undefined): boolean {
    const { directory } = host;
    if (cluster?.voters.includes(directory)) {
      // A server that is one of the cluster's initial members but starts late is already in the
      // configuration. It begins with an empty log, and may vote.
      directory.cluster = cluster;
      return true;
    }
    if (cluster === undefined || !this.#works(cluster)) return false;
    const kept = cluster.voters.filter((one) => !one.lost);
    this.#log(`${host.address} joins ${cluster.name}`);
    cluster.voters = [...kept, directory];
    directory.cluster = cluster;
    directory.writes = cluster.acknowledged;
    return true;
  }

  async #ask(from: Host, to: string, proposal?: Founding): Promise<Report | undefined> {
    const asking = from.process;
    const startedAt = this.clock.now();
    const travel = () => {
      const isSlow = this.clock.now() < this.#faults.untilMs && this.#random.int(0, 3) === 0;
      const ms = isSlow ? this.#random.int(0, this.#faults.latencyMs) : 1;
      return new Promise<void>((resolve) => void this.clock.after(ms, resolve));
    };
    const target = this.#hosts.find(({ address }) => address === to) as Host;
    const asked = target.process;
    await travel();
    // A connection belongs to one process, so a restarted process does not receive the request.
    if (target.process !== asked || asked === undefined) return undefined;
    const isCut = this.clock.now() < this.#faults.untilMs && this.#random.int(0, 19) === 0;
    const report = isCut ? undefined : this.#report(target, proposal);
    await travel();
    if (from.process !== asking) return new Promise(() => {});
    return this.clock.now() - startedAt > patienceMs ? undefined : report;
  }

  #report({ address, directory, process }: Host, proposal?: Founding): Report {
    if (process?.formation !== undefined) return process.formation.respond(proposal);
    const { cluster, founding, id } = directory;
    const leads = cluster !== undefined && this.#works(cluster);
    return {
      version: '',
      id,
      address,
      state: 'member',
      cluster: cluster?.name,
      founding,
      leader: leads ? { id, address } : undefined,
    };
  }

  /** Returns whether a majority of the voters is running and has the log. */
  #works(cluster: Cluster): boolean {
    return this.#working(cluster).length * 2 > cluster.voters.length;
  }

  #working(cluster: Cluster): Directory[] {
    const running = this.#hosts.filter(({ process }) => process !== undefined);
    const directories = running.map(({ directory }) => directory);
    return cluster.voters.filter((one) => directories.includes(one) && one.cluster === cluster);
  }

  /** Periodically simulates a client write to every working cluster. */
  #work(): void {
    this.clock.after(50, () => {
      const working = [...this.#clusters.values()].filter((cluster) => this.#works(cluster));
      for (const cluster of working) {
        const copies = this.#working(cluster);
        const newest = Math.max(...copies.map(({ writes }) => writes));
        if (newest < cluster.acknowledged) {
          this.#fail(`${cluster.name} has lost acknowledged writes`);
        }
        cluster.acknowledged++;
        for (const copy of copies) copy.writes = cluster.acknowledged;
      }
      const used = [...this.#clusters.values()].filter(({ acknowledged }) => acknowledged > 0);
      const alive = used.filter((cluster) =>
        this.#hosts.some(({ directory }) => directory.cluster === cluster),
      );
      if (alive.length > 1) this.#fail(`two clusters: ${alive.map(({ name }) => name)}`);
      this.#work();
    });
  }

  #fail(message: string): void {
    this.failure ??= new Violation(message);
  }

  #disturb(): void {
    this.clock.after(this.#random.int(1, 700), () => {
      if (this.clock.now() >= this.#faults.untilMs) {
        for (const host of this.#hosts) this.#start(host);
        return;
      }
      const at = this.#random.int(0, this.#hosts.length - 1);
      const host = this.#hosts[at] as Host;
      const loses = at < this.#faults.losing && this.#random.int(0, 2) === 0;
      if (host.process !== undefined) this.#crash(host, loses);
      this.clock.after(this.#random.int(0, 1500), () => this.#start(host));
      this.#disturb();
    });
  }

  #crash(host: Host, loses: boolean): void {
    host.process = undefined;
    this.#log(`${host.address} crashes${loses ? ' and loses its directory' : ''}`);
    if (!loses) return;
    this.#directories.set(host.directory.id, host.directory);
    host.directory.lost = true;
    host.directory = this.#newDirectory();
  }
}

import type { Random } from '../../../src/base/random.ts';
import type { Host } from './host.ts';
import { LeadershipScenarios } from './leadership-scenarios.ts';
import { type NemesisAction, nemesisActions } from './nemesis-actions.ts';
import type { Network } from './network.ts';
import type { Operators } from './operators.ts';
import type { VirtualClock } from './virtual-clock.ts';

export interface NemesisDependencies {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Network;
  readonly hosts: readonly Host[];
  readonly operators: Operators;
  /**
   * Makes a client send an extra read to a host, to check that a deposed leader does not serve
   * stale data.
   */
  readonly probe: (host: Host) => void;
  /** Most fault durations are derived from this timeout. */
  readonly electionTimeoutMs: number;
  readonly log: (line: () => string) => void;
}

/**
 * Injects faults into a simulated cluster: processes, disks and the network fail, and operators act
 * at awkward moments. The random source determines what happens and when.
 */
export class Nemesis {
  readonly operators: Operators;
  readonly scenarios: LeadershipScenarios;
  readonly #deps: NemesisDependencies;
  readonly #actions: NemesisAction[] = [];
  /**
   * The probability, in percent, that a fault is injected into a leader right after its election.
   */
  readonly #electedPercent: number;
  /** The probability, in percent, that a server is crashed right after it votes. */
  readonly #votedPercent: number;
  /** The probability, in percent, of a power cut when a file is created, renamed or removed. */
  readonly #namesPercent: number;
  /** The probability, in percent, of a fault during a snapshot transfer. */
  readonly #shipPercent: number;
  /** The maximum interval between two random fault injections. */
  readonly #pauseMs: number;
  #hasStarted = false;
  #over = false;

  constructor(deps: NemesisDependencies) {
    this.operators = deps.operators;
    this.#deps = deps;
    this.scenarios = new LeadershipScenarios(deps, this);
    this.#electedPercent = this.#happens(40) ? deps.random.int(20, 80) : 0;
    this.#pauseMs = deps.random.int(deps.electionTimeoutMs / 2, deps.electionTimeoutMs * 4);
    this.#votedPercent = this.#happens(30) ? deps.random.int(5, 40) : 0;
    this.#namesPercent = this.#happens(40) ? deps.random.int(1, 8) : 0;
    this.#shipPercent = this.#happens(30) ? deps.random.int(10, 60) : 0;
    for (const { run, weight } of Object.values(nemesisActions)) {
      const count = weight * deps.random.int(0, 3);
      for (let at = 0; at < count; at++) this.#actions.push(run);
    }
  }

  /** Whether `heal` has been called, after which no more faults are injected. */
  get over(): boolean {
    return this.#over;
  }

  /**
   * Injects random faults until `heal` is called. Scripted scenarios do not call this method, so
   * they get only the faults in their script.
   */
  start(): void {
    this.#hasStarted = true;
    const { clock, hosts, random } = this.#deps;
    clock.after(random.int(0, this.#pauseMs), () => {
      if (this.#over) return;
      const run = this.#actions[random.int(0, this.#actions.length - 1)];
      const host = hosts[random.int(0, hosts.length - 1)];
      // Favour the leader, because faults there expose more bugs.
      const leader = hosts.find((one) => one.life?.transition?.state === 'leader');
      const target = leader !== undefined && this.#happens(40) ? leader : host;
      if (target !== undefined) run?.(this, target);
      this.start();
    });
  }

  /** Called when a server becomes leader. Most bugs surface right after an election. */
  elected(host: Host): void {
    if (!this.#strikes(this.#electedPercent)) return;
    const { clock, random } = this.#deps;
    clock.after(random.int(0, 250) / 10, () => {
      if (this.#over) return;
      const choice = random.int(0, 4);
      if (choice === 0) this.crash(host, 'power cut');
      else if (choice === 1) this.pause(host);
      else if (choice === 2) this.partition();
      else if (choice === 3) this.cutSomePaths();
      else this.isolate(host);
    });
  }

  /** Called when a server votes. The server may be crashed before or after the vote is durable. */
  voted(host: Host): void {
    if (!this.#strikes(this.#votedPercent)) return;
    const { clock, random } = this.#deps;
    clock.after(random.int(0, 60) / 10, () => {
      if (!this.#over) this.crash(host, this.#happens(50) ? 'kill' : 'power cut');
    });
  }

  /**
   * Called before a server creates, renames or removes a file. Such updates take several steps, and
   * a crash may interrupt them.
   */
  changingNames(host: Host, kind: string): void {
    const percent = this.#namesPercent * (kind === 'remove' ? 6 : 1);
    if (percent === 0 || !this.#strikes(percent)) return;
    const { clock, random } = this.#deps;
    const { run } = host;
    clock.after(random.int(0, 40) / 10, () => {
      if (!this.#over && host.run === run) this.crash(host, 'power cut');
    });
  }

  /**
   * Called when a server has received a snapshot but not yet restored it. To stress this moment,
   * the fault injector may make the server the leader, or make it fall so far behind that it needs
   * another snapshot.
   */
  installing(host: Host): void {
    if (!this.#strikes(70)) return;
    if (this.#happens(50)) {
      this.leaveBehind(host);
      return;
    }
    const { clock, electionTimeoutMs, random } = this.#deps;
    clock.after(random.int(0, electionTimeoutMs), () => {
      const [leader] = this.operators.leaders;
      if (this.#over || leader === undefined || leader === host) return;
      if (this.#happens(30)) this.crash(leader, 'power cut');
      else this.operators.handOver(leader, host.id);
    });
  }

  /**
   * Isolates a server until the others have compacted the entries that it lacks, so that it needs a
   * snapshot.
   */
  leaveBehind(host: Host): void {
    const { clock, electionTimeoutMs, hosts, network, random, log } = this.#deps;
    log(() => `${host.id} is cut off and falls behind`);
    for (const other of hosts) {
      if (other !== host) network.cut(other.id, host.id);
    }
    clock.after(random.int(electionTimeoutMs / 2, electionTimeoutMs * 3), () => {
      if (!this.#over) this.repairNetwork();
    });
  }

  /** Called while a server is sending or receiving a snapshot. */
  shipping(host: Host): void {
    if (!this.#strikes(this.#shipPercent)) return;
    const { clock, electionTimeoutMs, random } = this.#deps;
    const { run } = host;
    clock.after(random.int(0, electionTimeoutMs * 2) / 4, () => {
      if (this.#over || host.run !== run) return;
      const choice = random.int(0, 4);
      if (choice <= 1) this.crash(host, 'power cut');
      else if (choice === 2) this.crash(host, 'kill');
      else if (choice === 3) this.pause(host);
      else this.isolate(host);
    });
  }

  /** Repairs all faults and stops injecting new ones. */
  heal(): void {
    const { hosts, network, log } = this.#deps;
    log(() => 'all faults end');
    this.#over = true;
    this.operators.stop();
    network.calm();
    for (const host of hosts) {
      host.disk.fault = undefined;
      host.disk.extraLatencyMs = 0;
      if (host.paused) host.paused = false;
      if (host.stalled) host.stalled = false;
      if (host.life === undefined) host.start();
    }
  }

  /** Crashes a server and restarts it later. A kill may be followed by a power cut. */
  crash(host: Host, how: 'power cut' | 'kill'): void {
    host.crash(how);
    this.startLater(host);
    if (how === 'power cut' || !this.#happens(30)) return;
    const { clock, electionTimeoutMs, random } = this.#deps;
    clock.after(random.int(0, electionTimeoutMs), () => {
      if (!this.#over) this.crash(host, 'power cut');
    });
  }

  crashAll(): void {
    for (const host of this.#deps.hosts) {
      host.crash('power cut');
      this.startLater(host);
    }
  }

  /** Restarts the process after a delay, as systemd would. */
  startLater(host: Host): void {
    const { clock, electionTimeoutMs, random } = this.#deps;
    const longestMs = this.#happens(40) ? 2 : electionTimeoutMs * (this.#happens(20) ? 8 : 1);
    clock.after(random.int(0, longestMs), () => {
      if (host.life === undefined) host.start();
    });
  }

  /** Suspends the whole process for a while. */
  pause(host: Host): void {
    const { clock, electionTimeoutMs, random, log } = this.#deps;
    if (host.life === undefined || host.paused) return;
    const { run } = host;
    log(() => `${host.id} is paused`);
    host.paused = true;
    clock.after(random.int(1, electionTimeoutMs * 3), () => {
      if (host.run !== run || !host.paused) return;
      log(() => `${host.id} continues`);
      host.paused = false;
    });
  }

  /**
   * Blocks the main thread for a while, as a long statement would. The Raft thread keeps running.
   */
  stall(host: Host): void {
    const { clock, electionTimeoutMs, random, log } = this.#deps;
    if (host.life === undefined || host.stalled || !host.hasThreads) return;
    const { run } = host;
    log(() => `the main thread of ${host.id} is busy`);
    const durationMs = random.int(1, electionTimeoutMs * (this.#happens(30) ? 12 : 4));
    // Half of the time, hold back Raft's messages for even longer than the stall. Client requests
    // sent during the stall may then reach the main thread before it hears from Raft.
    if (this.#happens(50)) host.life.holdUp(durationMs + random.int(0, electionTimeoutMs));
    host.stalled = true;
    clock.after(durationMs, () => {
      if (host.run !== run || !host.stalled) return;
      log(() => `the main thread of ${host.id} is free`);
      host.stalled = false;
    });
  }

  /** Splits the hosts into two groups that cannot reach each other. */
  partition(): void {
    const { hosts, network, random, log } = this.#deps;
    network.heal();
    const sides = new Map(hosts.map((host) => [host.id, random.int(0, 1)]));
    const oneWay = this.#happens(25);
    for (const from of hosts) {
      for (const to of hosts) {
        const apart = sides.get(from.id) !== sides.get(to.id);
        if (apart && (!oneWay || sides.get(from.id) === 0)) network.cut(from.id, to.id);
      }
    }
    this.repairNetworkLater();
    log(
      () =>
        `partition${oneWay ? ' in one direction' : ''}: ${hosts.map(({ id }) => sides.get(id))}`,
    );
  }

  /** Isolates one server, in one or both directions. */
  isolate(host: Host): void {
    const { hosts, network, random, log } = this.#deps;
    const directions = random.int(0, 2);
    log(
      () => `${host.id} is cut off (${['both ways', 'cannot receive', 'cannot send'][directions]})`,
    );
    for (const other of hosts) {
      if (other === host) continue;
      if (directions !== 1) network.cut(host.id, other.id);
      if (directions !== 2) network.cut(other.id, host.id);
    }
    this.repairNetworkLater();
  }

  /** Cuts random paths, each in one direction. */
  cutSomePaths(): void {
    const { hosts, network, random, log } = this.#deps;
    network.heal();
    const percent = random.int(10, 60);
    for (const from of hosts) {
      for (const to of hosts) {
        if (from !== to && this.#happens(percent)) network.cut(from.id, to.id);
      }
    }
    this.repairNetworkLater();
    log(() => `${percent} % of the network paths are cut`);
  }

  /** Slows down random paths, each in one direction. */
  slowNetwork(): void {
    const { electionTimeoutMs, hosts, network, random, log } = this.#deps;
    const percent = random.int(10, 60);
    for (const from of hosts) {
      for (const to of hosts) {
        if (from === to || !this.#happens(percent)) continue;
        network.slow(from.id, to.id, random.int(1, electionTimeoutMs * 1.5));
      }
    }
    log(() => `${percent} % of the network paths are slow`);
    this.repairNetworkLater();
  }

  repairNetwork(): void {
    this.#deps.log(() => 'the network works again');
    this.#deps.network.heal();
  }

  breakLink(host: Host): void {
    const { hosts, network, random } = this.#deps;
    const other = hosts[random.int(0, hosts.length - 1)];
    if (other !== undefined && other !== host) network.breakLink(host.id, other.id);
  }

  slowDisk(host: Host): void {
    const { clock, random, electionTimeoutMs, log } = this.#deps;
    host.disk.extraLatencyMs = random.int(1, electionTimeoutMs);
    log(() => `the disk of ${host.id} takes ${host.disk.extraLatencyMs} ms longer`);
    clock.after(random.int(0, electionTimeoutMs * 4), () => {
      host.disk.extraLatencyMs = 0;
    });
  }

  breakDisk(host: Host): void {
    const { clock, electionTimeoutMs, random, log } = this.#deps;
    if (host.life === undefined) return;
    host.disk.fault = random.int(0, 1) === 0 ? 'broken' : 'full';
    log(() => `the disk of ${host.id} is ${host.disk.fault}`);
    clock.after(random.int(0, electionTimeoutMs * 4), () => {
      host.disk.fault = undefined;
    });
  }

  /**
   * Usually repairs the network after a while, since the cluster would otherwise commit very
   * little.
   */
  repairNetworkLater(): void {
    const { clock, electionTimeoutMs, random } = this.#deps;
    if (this.#happens(20)) return;
    clock.after(random.int(0, electionTimeoutMs * 5), () => {
      if (!this.#over) this.repairNetwork();
    });
  }

  /** Decides whether an event in the cluster triggers a fault. */
  #strikes(percent: number): boolean {
    return this.#hasStarted && !this.#over && this.#happens(percent);
  }

  #happens(percent: number): boolean {
    return this.#deps.random.int(0, 99) < percent;
  }
}

import type { Random } from '../../src/base/random.ts';
import type { Host } from './host.ts';
import type { Network } from './network.ts';
import type { RegisterClients } from './register-clients.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';
import { electionTimeoutMs } from './world-settings.ts';

/** What an outage needs. */
export interface OutageDependencies {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Network;
  readonly hosts: readonly Host[];
  readonly clients: RegisterClients;
  /** Runs the world until `done` is true, or until the clock shows `endMs`. */
  readonly runUntil: (endMs: number, done: () => boolean) => Promise<void>;
  readonly log: (line: () => string) => void;
}

/**
 * The liveness bound: with a majority that can talk, an operation completes within this time. It
 * covers elections, a snapshot transfer of up to 6 election timeouts, and a restore of up to 8.
 */
const boundMs = 40 * electionTimeoutMs;
const bytesPerMs = 64;
const longestTransferMs = 6 * electionTimeoutMs;
/** A follower that is away for this long misses more heartbeats than a leader can count. */
const absenceMs = 10 * electionTimeoutMs;
/** This many entries make every server take a snapshot and drop the log before it. */
const mostWrites = 90;

/** The ways in which a server is lost until the end of the run. */
const losses = ['kill', 'power cut', 'hang', 'partition', 'full disk'] as const;

/**
 * Checks liveness in a cluster that has recovered from the random faults. Healing everything hides
 * bugs that only a bare majority has, so this is a bad day from which nobody comes back: one voter
 * is away for a while, and just as it returns, so many others are lost that it is needed.
 */
export class Outage {
  /** Makes the snapshots that servers take from now on slow to send. */
  snapshotPaddingBytes = 0;
  readonly #deps: OutageDependencies;

  constructor(deps: OutageDependencies) {
    this.#deps = deps;
  }

  /** @throws Violation when a write or a read does not complete in time */
  async run(): Promise<void> {
    const { clients, network, random } = this.#deps;
    clients.stop();
    await this.#complete('read', 'after the last fault');
    if (network.throttle === undefined || this.#voters().length < 3) return;
    if (random.int(0, 2) === 0) await this.#restartAsPlain();
    const voters = this.#voters();
    const followers = voters.filter((host) => host !== this.#leader());
    // A witness cannot serve clients, so it must not be the only one that stays.
    const returning = followers.find(({ isWitness }) => !isWitness);
    if (returning === undefined) return;
    await this.#leaveBehind(returning);
    network.throttle(bytesPerMs);
    const others = voters.filter((host) => host !== returning);
    for (let lost = 1; 2 * lost < voters.length; lost++) {
      const [host] = others.splice(random.int(0, others.length - 1), 1);
      if (host !== undefined) this.#lose(host);
    }
    // It may come back as a C server, which the leader of this term has known with rounds.
    if (random.int(0, 2) === 0) returning.isPlain = true;
    returning.start();
    await this.#complete('write', 'with a bare majority');
    // A write proves the leadership for a while, and would hide a read that cannot prove it.
    await this.#wait(2 * electionTimeoutMs);
    await this.#complete('read', 'with a bare majority');
  }

  async #restartAsPlain(): Promise<void> {
    const { hosts, log } = this.#deps;
    log(() => 'all servers restart, and answer as C servers do');
    for (const host of hosts) host.crash('kill');
    // Messages of the old processes must not meet the new ones.
    await this.#wait(electionTimeoutMs);
    for (const host of hosts) {
      host.isPlain = true;
      host.start();
    }
    await this.#complete('write', 'after a restart');
  }

  /** Stops a follower. In most seeds the others write so much that it will need a snapshot. */
  async #leaveBehind(host: Host): Promise<void> {
    const { random } = this.#deps;
    host.crash('kill');
    this.snapshotPaddingBytes = bytesPerMs * random.int(0, longestTransferMs);
    const writes = random.int(0, 2) === 0 ? 1 : random.int(1, mostWrites);
    for (let i = 0; i < writes; i++) await this.#complete('write', 'without one follower');
    await this.#wait(absenceMs);
  }

  #lose(host: Host): void {
    const { hosts, log, network, random } = this.#deps;
    // A real leader with a full disk hands over, but that duty is not part of the simulation.
    const choices = losses.filter((loss) => loss !== 'full disk' || host !== this.#leader());
    const loss = choices[random.int(0, choices.length - 1)] ?? 'kill';
    log(() => `${host.id} is lost for good: ${loss}`);
    if (loss === 'hang') host.paused = true;
    else if (loss === 'full disk') host.disk.fault = 'full';
    else if (loss !== 'partition') host.crash(loss);
    else {
      for (const { id } of hosts.filter((other) => other !== host)) {
        network.cut(host.id, id);
        network.cut(id, host.id);
      }
    }
  }

  async #complete(kind: 'read' | 'write', when: string): Promise<void> {
    const { clients, clock, runUntil } = this.#deps;
    let isDone = false;
    clients.insist(kind, () => {
      isDone = true;
    });
    await runUntil(clock.now() + boundMs, () => isDone);
    if (!isDone) throw new Violation(`${when}, a ${kind} does not complete within ${boundMs} ms`);
  }

  #wait(ms: number): Promise<void> {
    const { clock, runUntil } = this.#deps;
    return runUntil(clock.now() + ms, () => false);
  }

  #leader(): Host | undefined {
    return this.#deps.hosts.find(({ life }) => life?.service.leadingTerm !== undefined);
  }

  #voters(): Host[] {
    const { servers = [] } = this.#leader()?.life?.consensus.latest.configuration ?? {};
    return this.#deps.hosts.filter((host) =>
      servers.some(({ id, role }) => id === host.id && role === 'voter'),
    );
  }
}

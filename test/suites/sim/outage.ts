import type { Random } from '../../../src/base/random.ts';
import type { Host } from './host.ts';
import type { Network } from './network.ts';
import type { RegisterClients } from './register-clients.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';
import { electionTimeoutMs } from './world-settings.ts';

export interface OutageDependencies {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Network;
  readonly hosts: readonly Host[];
  readonly clients: RegisterClients;
  /** Runs the world until `done` returns true or the clock reaches `endMs`. */
  readonly runUntil: (endMs: number, done: () => boolean) => Promise<void>;
  readonly log: (line: () => string) => void;
}

/**
 * The liveness bound: with a connected majority, an operation must complete within 40 election
 * timeouts. That allows up to 6 for a snapshot transfer and up to 8 for restoring it, and leaves
 * the rest for elections.
 */
const boundMs = 40 * electionTimeoutMs;
const bytesPerMs = 64;
const longestTransferMs = 6 * electionTimeoutMs;
/**
 * How long the follower stays down. It must be long enough that the leader cannot make up for all
 * the heartbeats lost meanwhile with a single burst of extra heartbeats.
 */
const absenceMs = 10 * electionTimeoutMs;
/** Enough entries to make every server take a snapshot and compact its log. */
const maxWrites = 90;

/** The ways in which a server can be lost for the rest of the run. */
const losses = ['kill', 'power cut', 'hang', 'partition', 'full disk'] as const;

/**
 * Checks liveness after the cluster has recovered from the random faults. Healing everything would
 * hide bugs that appear only with a bare majority, so these faults are permanent: one voter goes
 * down for a while, and just as it returns, enough others are lost that the quorum depends on it.
 */
export class Outage {
  /** Padding that makes future snapshots slow to send. */
  snapshotPaddingBytes = 0;
  readonly #deps: OutageDependencies;

  constructor(deps: OutageDependencies) {
    this.#deps = deps;
  }

  /** @throws Violation if a write or a read does not complete in time */
  async run(): Promise<void> {
    const { clients, network, random } = this.#deps;
    clients.stop();
    await this.#complete('read', 'after the last fault');
    if (network.throttle === undefined || this.#voters().length < 3) return;
    if (random.int(0, 2) === 0) await this.#restartAsPlain();
    const voters = this.#voters();
    const followers = voters.filter((host) => host !== this.#leader());
    // A witness cannot serve clients, so it must not be the only survivor.
    const returning = followers.find(({ isWitness }) => !isWitness);
    if (returning === undefined) return;
    await this.#leaveBehind(returning);
    network.throttle(bytesPerMs);
    const others = voters.filter((host) => host !== returning);
    for (let lost = 1; 2 * lost < voters.length; lost++) {
      const [host] = others.splice(random.int(0, others.length - 1), 1);
      if (host !== undefined) this.#lose(host);
    }
    // Sometimes bring the server back as an emulated C dqlite server, which does not echo round
    // numbers, even though the current leader has seen it echo them before.
    if (random.int(0, 2) === 0) returning.isPlain = true;
    returning.start();
    await this.#complete('write', 'with a bare majority');
    // Wait for the lease that the write renewed to expire. A valid lease would hide a failure to
    // confirm leadership for the read.
    await this.#wait(2 * electionTimeoutMs);
    await this.#complete('read', 'with a bare majority');
  }

  async #restartAsPlain(): Promise<void> {
    const { hosts, log } = this.#deps;
    log(() => 'all servers restart, and answer as C servers do');
    for (const host of hosts) host.crash('kill');
    // Let the old processes' messages drain, so that they do not reach the new processes.
    await this.#wait(electionTimeoutMs);
    for (const host of hosts) {
      host.isPlain = true;
      host.start();
    }
    await this.#complete('write', 'after a restart');
  }

  /** Stops a follower. In most seeds, the others then write enough that it will need a snapshot. */
  async #leaveBehind(host: Host): Promise<void> {
    const { random } = this.#deps;
    host.crash('kill');
    this.snapshotPaddingBytes = bytesPerMs * random.int(0, longestTransferMs);
    const writes = random.int(0, 2) === 0 ? 1 : random.int(1, maxWrites);
    for (let i = 0; i < writes; i++) await this.#complete('write', 'without one follower');
    await this.#wait(absenceMs);
  }

  #lose(host: Host): void {
    const { hosts, log, network, random } = this.#deps;
    // Never fill the leader's disk. A real leader would hand over leadership in that case, but the
    // simulation does not model that.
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

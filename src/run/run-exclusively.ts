import { randomBytes } from 'node:crypto';
import { constants, hostname } from 'node:os';
import { nameOfText } from '../protocol/kinds.ts';
import { maxClaimNameLength } from '../protocol/leases.ts';
import { Lease } from './lease.ts';
import { LeaseMemory } from './lease-memory.ts';
import { Launcher, type RunOptions } from './run-program.ts';
import { bootTimeMs, type Ending, type Supervisor } from './supervisor.ts';

export interface ExclusiveOptions extends RunOptions {
  readonly leaseMs: number;
  /** How long we feed systemd's watchdog for a program that has taken over, and is not ready yet. */
  readonly startTimeoutMs: number;
  /** How long a program that we have told to stop may take, if its lease can be renewed. */
  readonly stopTimeoutMs: number;
}

/** A program whose lease is running out has this fraction of it between SIGTERM and SIGKILL. */
const graceFraction = 0.1;
const checkMs = 50;
/** How long a launcher tries to give up its claim, before it leaves that to expire. */
const leaveMs = 2000;
/** A standby reports a problem only if it lasts longer than an election. */
const warnAfterMs = 3000;

/**
 * Runs the program whenever this process holds the lease on all mapped databases, and otherwise waits
 * as a standby. Returns the exit code once the program exits by itself, or a signal ends the wait.
 */
export function runExclusively(options: ExclusiveOptions): Promise<number> {
  return Launcher.run(options, async (launcher) => {
    launcher.notifier?.standIn();
    let ending: Ending | undefined;
    while (ending === undefined && !launcher.relay.ending.aborted)
      ending = await new Candidacy(options, launcher).run();
    return ending;
  });
}

/** One wait for the lease, and the run of the program that follows it. */
class Candidacy {
  readonly #options: ExclusiveOptions;
  readonly #launcher: Launcher;
  readonly #id = randomBytes(16).toString('hex');
  /** Maps each database to a file that it is mapped to. */
  readonly #databases: ReadonlyMap<string, string>;
  readonly #leaseMemories = new Map<string, LeaseMemory>();
  readonly #lease: Lease;
  /** When this process has told the program to stop. */
  #stoppedAtMs = Number.POSITIVE_INFINITY;
  /** True from the start of the program until all its processes are known to be gone. */
  #mayBeRunning = false;

  constructor(options: ExclusiveOptions, launcher: Launcher) {
    this.#options = options;
    this.#launcher = launcher;
    this.#databases = new Map(options.files.map(({ database, path }) => [database, path]));
    const name = `${hostname().replaceAll(/[^ -~]/g, '?')} (process ${process.pid})`;
    const claim = {
      id: this.#id,
      name: name.slice(-maxClaimNameLength),
      durationMs: options.leaseMs,
      databases: [...this.#databases.keys()].map(nameOfText),
    };
    this.#lease = new Lease({ servers: options.servers, claim, nowMs: bootTimeMs });
  }

  /** Returns how the program has ended, or undefined if this process should be a standby again. */
  async run(): Promise<Ending | undefined> {
    try {
      return (await this.#wait()) ? await this.#hold() : undefined;
    } finally {
      for (const [database, memory] of this.#leaseMemories) {
        memory.setValidUntil(0);
        memory.close();
        LeaseMemory.remove(this.#id, database);
      }
      if (this.#mayBeRunning) {
        this.#options.warn('the lease is left to expire, because the program may still be running');
        this.#lease.abandon();
      } else await this.#lease.leave(AbortSignal.timeout(leaveMs));
    }
  }

  async #wait(): Promise<boolean> {
    const lease = this.#lease;
    let lastReported: string | undefined;
    let former: string | undefined;
    let settledAt = performance.now();
    const isHeld = await lease.acquire(this.#launcher.relay.ending, (response) => {
      const isStandby = response?.state === 'standby';
      if (isStandby) [former, settledAt] = [response.id, performance.now()];
      const reason = isStandby
        ? `${response.holder || 'another instance'} holds the lease`
        : (lease.problem ?? 'a transaction that began before the lease is still writing');
      if (reason === lastReported || (!isStandby && performance.now() - settledAt < warnAfterMs))
        return;
      lastReported = reason;
      this.#options.warn(`waiting as a standby: ${reason}`);
      this.#launcher.notifier?.standBy(reason);
    });
    // A holder that was killed on this machine has left its shared memory behind.
    if (isHeld && former)
      for (const database of this.#databases.keys()) LeaseMemory.remove(former, database);
    return isHeld;
  }

  async #hold(): Promise<Ending | undefined> {
    const { leaseMs, startTimeoutMs, stopTimeoutMs, warn } = this.#options;
    const { notifier, relay } = this.#launcher;
    const lease = this.#lease;
    for (const [database, path] of this.#databases)
      this.#leaseMemories.set(database, LeaseMemory.create(this.#id, database, path));
    this.#publish(lease.validUntilMs);
    warn('this instance holds the lease, so the program is starting');
    notifier?.handOver(startTimeoutMs, (isReady) => {
      if (!isReady)
        warn('the program has not told systemd that it is ready within --start-timeout');
      relay.sendDeferred();
    });
    this.#launcher.useLease(this.#leaseMemories);
    const program = this.#launcher.start(lease.validUntilMs);
    this.#mayBeRunning = true;
    const ended = new AbortController();
    const renewing = lease
      .keep(ended.signal, (isRevoked) => {
        if (isRevoked) this.#end(program, 'the lease was released');
        this.#publish(Math.min(lease.validUntilMs, this.#stoppedAtMs + stopTimeoutMs), program);
      })
      .then(() => {
        if (ended.signal.aborted) return;
        this.#end(program, 'the lease has ended');
        this.#publish(0, program);
      });
    const timer = setInterval(() => {
      for (const [database, path] of this.#databases)
        this.#leaseMemories.get(database)?.restore(database, path);
      if (lease.validUntilMs - bootTimeMs() > graceFraction * leaseMs) return;
      this.#end(program, `the lease cannot be renewed (${lease.problem ?? 'no response in time'})`);
    }, checkMs);
    const ending = await program.ended;
    const endedAtMs = bootTimeMs();
    this.#mayBeRunning = !ending.isGone;
    notifier?.standIn();
    clearInterval(timer);
    ended.abort();
    await renewing;
    const isOverdue = endedAtMs + checkMs >= this.#stoppedAtMs + stopTimeoutMs;
    const cause = isOverdue ? 'it had not stopped within --stop-timeout' : 'its lease had run out';
    if (ending.wasKilled) warn(`the program was killed, because ${cause}`);
    if (!ending.wasKilled && this.#stoppedAtMs > endedAtMs) return ending;
    // A program that has outlived a signal for this long did not take it as a request to end.
    const forgottenBeforeMs = Math.min(this.#stoppedAtMs, endedAtMs) - stopTimeoutMs;
    return relay.endRequestedAtMs > forgottenBeforeMs ? ending : undefined;
  }

  #publish(validUntilMs: number, program?: Supervisor): void {
    for (const memory of this.#leaseMemories.values()) memory.setValidUntil(validUntilMs);
    program?.killAt(validUntilMs);
  }

  #end(program: Supervisor, reason: string): void {
    if (Number.isFinite(this.#stoppedAtMs)) return;
    this.#stoppedAtMs = bootTimeMs();
    this.#options.warn(`stopping the program: ${reason}`);
    this.#launcher.notifier?.standIn();
    program.signal(constants.signals.SIGTERM);
  }
}

import { randomBytes } from 'node:crypto';
import { constants, hostname } from 'node:os';
import { nameOfText } from '../protocol/kinds.ts';
import { maxClaimNameLength } from '../protocol/leases.ts';
import { Lease } from './lease.ts';
import { LeaseBoard } from './lease-board.ts';
import { Launcher, type RunOptions } from './run-program.ts';
import { bootTimeMs, type Supervisor } from './supervisor.ts';

export interface ExclusiveOptions extends RunOptions {
  readonly leaseMs: number;
}

/** A program whose lease is running out has this fraction of it between SIGTERM and SIGKILL. */
const graceFraction = 0.1;
const checkMs = 50;
/** How long a launcher tries to give up its claim, before it leaves that to expire. */
const leaveMs = 2000;
/** A standby reports a problem only if it lasts longer than an election. */
const warnAfterMs = 3000;

const stopSignals = ['SIGINT', 'SIGQUIT', 'SIGTERM'] as const;
/** These are meant for the program, and must not end a standby. */
const programSignals = ['SIGUSR1', 'SIGUSR2', 'SIGALRM'] as const;

/**
 * Runs the program whenever this process holds the lease on all mapped databases, and otherwise waits
 * as a standby. Returns the exit code once the program exits by itself, or a signal ends the wait.
 */
export async function runExclusively(options: ExclusiveOptions): Promise<number> {
  const launcher = await Launcher.open(options);
  const stopping = new AbortController();
  const stop = (signal: NodeJS.Signals): void => stopping.abort(signal);
  const ignore = (): void => {};
  for (const signal of stopSignals) process.on(signal, stop);
  for (const signal of programSignals) process.on(signal, ignore);
  try {
    while (!stopping.signal.aborted) {
      const code = await new Candidacy(options, launcher, stopping.signal).run();
      if (code !== undefined) return code;
    }
  } finally {
    launcher.close();
    for (const signal of stopSignals) process.off(signal, stop);
    for (const signal of programSignals) process.off(signal, ignore);
  }
  // A service manager counts death by its own signal as a clean stop, but not the equivalent code.
  const signal = stopping.signal.reason as NodeJS.Signals;
  process.kill(process.pid, signal);
  return 128 + constants.signals[signal];
}

/** One wait for the lease, and the run of the program that follows it. */
class Candidacy {
  readonly #options: ExclusiveOptions;
  readonly #launcher: Launcher;
  readonly #stopping: AbortSignal;
  readonly #id = randomBytes(16).toString('hex');
  /** Maps each database to a file that it is mapped to. */
  readonly #databases: ReadonlyMap<string, string>;
  readonly #boards = new Map<string, LeaseBoard>();
  readonly #lease: Lease;
  /** Why this process has ended the program, if it has. */
  #endedBecause: string | undefined;
  /** True from the start of the program until all its processes are known to be gone. */
  #mayBeRunning = false;

  constructor(options: ExclusiveOptions, launcher: Launcher, stopping: AbortSignal) {
    this.#options = options;
    this.#launcher = launcher;
    this.#stopping = stopping;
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

  /** Returns the program's exit code, or undefined if this process should be a standby again. */
  async run(): Promise<number | undefined> {
    try {
      return (await this.#wait()) ? await this.#hold() : undefined;
    } finally {
      for (const [database, board] of this.#boards) {
        board.setValidUntil(0);
        board.close();
        LeaseBoard.remove(this.#id, database);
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
    const isHeld = await lease.acquire(this.#stopping, (response) => {
      const isStandby = response?.state === 'standby';
      if (isStandby) [former, settledAt] = [response.id, performance.now()];
      const reason = isStandby
        ? `${response.holder || 'another instance'} holds the lease`
        : (lease.problem ?? 'a transaction that began before the lease is still writing');
      this.#launcher.notify('WATCHDOG=1');
      if (reason === lastReported || (!isStandby && performance.now() - settledAt < warnAfterMs))
        return;
      lastReported = reason;
      this.#options.warn(`waiting as a standby: ${reason}`);
      this.#launcher.notify(`READY=1\nSTATUS=standby: ${reason.replaceAll('\n', ' ')}`);
    });
    // A holder that was killed on this machine has left its boards behind.
    if (isHeld && former)
      for (const database of this.#databases.keys()) LeaseBoard.remove(former, database);
    return isHeld;
  }

  async #hold(): Promise<number | undefined> {
    const { leaseMs, warn } = this.#options;
    const lease = this.#lease;
    for (const [database, path] of this.#databases)
      this.#boards.set(database, LeaseBoard.create(this.#id, database, path));
    this.#publish(lease.validUntilMs);
    warn('this instance holds the lease, so the program is starting');
    this.#launcher.notify('STATUS=holding the lease');
    this.#launcher.useLease(this.#boards);
    this.#launcher.outlivesProgram = false;
    const program = this.#launcher.start(lease.validUntilMs);
    this.#mayBeRunning = true;
    const ended = new AbortController();
    const renewing = lease
      .keep(ended.signal, () => {
        // A program that ignores SIGTERM must not keep running half stopped.
        if (this.#endedBecause === undefined) this.#publish(lease.validUntilMs, program);
      })
      .then((reason) => {
        if (ended.signal.aborted) return;
        this.#end(program, reason === 'revoked' ? 'the lease was released' : 'the lease has ended');
        if (reason === 'ended') this.#publish(0, program);
      });
    const timer = setInterval(() => {
      if (lease.validUntilMs - bootTimeMs() > graceFraction * leaseMs) return;
      this.#end(program, `the lease cannot be renewed (${lease.problem ?? 'no response in time'})`);
    }, checkMs);
    const { code, isGone, wasKilled } = await program.ended;
    this.#mayBeRunning = !isGone;
    clearInterval(timer);
    ended.abort();
    await renewing;
    if (wasKilled) warn('the program was killed, because its lease had run out');
    const staysStandby = (wasKilled || this.#endedBecause !== undefined) && !this.#stopping.aborted;
    return staysStandby ? undefined : code;
  }

  #publish(validUntilMs: number, program?: Supervisor): void {
    for (const board of this.#boards.values()) board.setValidUntil(validUntilMs);
    program?.killAt(validUntilMs);
  }

  #end(program: Supervisor, reason: string): void {
    if (this.#endedBecause !== undefined) return;
    this.#endedBecause = reason;
    this.#options.warn(`stopping the program: ${reason}`);
    this.#launcher.outlivesProgram = true;
    program.signal('SIGTERM');
  }
}

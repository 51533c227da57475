import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { backoffMs } from '../base/backoff.ts';
import { needsRestart } from '../base/errors.ts';
import type { Status } from '../observe/status.ts';
import { Daemon } from './daemon.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { isDamage } from './repair-files.ts';

/** How long a daemon with damaged files gets to stop, before the whole process exits instead. */
const stopAfterDamageMs = 60_000;
/** Damage that recurs points to a failing disk, so the pause between restarts doubles up to `maxMs`. */
const repairPause = { firstMs: 1000, maxMs: 10 * 60_000 };

/**
 * Wraps a `Daemon`, and restarts it when it has a problem that only startup can solve. If its history
 * has diverged from the leader's, it then sets its files aside and receives a fresh copy of the data.
 * If a page is damaged, it verifies its files and uses the intact ones. The process keeps running, so
 * this needs no service manager and also works in an embedded server.
 */
export class RestartingDaemon {
  readonly #deps: DaemonDependencies;
  /** The current daemon, which may be shutting down. */
  #daemon!: Daemon;
  /** Settles when the most recent start has completed. */
  #started!: Promise<unknown>;
  readonly #stopping = new AbortController();
  /** False from when a daemon has stopped for a restart until the next one has started. */
  #isUp = false;
  readonly #fatal: DaemonDependencies['fatal'];
  /** Set from when damage is reported until the daemon that reported it has stopped. */
  #repairTimer: NodeJS.Timeout | undefined;
  #repairedAt = Number.NEGATIVE_INFINITY;
  #pauses = 0;

  /** See `Daemon.start`. */
  static async start(deps: DaemonDependencies): Promise<RestartingDaemon> {
    const renewing = new RestartingDaemon(deps);
    renewing.#started = renewing.#start();
    await renewing.#started;
    return renewing;
  }

  private constructor(deps: DaemonDependencies) {
    this.#fatal = deps.fatal;
    this.#deps = {
      ...deps,
      fatal: (error) => this.#fail(error),
      onContradiction: () => this.#renew(),
    };
  }

  get address(): string {
    return this.#daemon.address;
  }

  get appliedIndex(): number {
    return this.#daemon.appliedIndex;
  }

  get consoleUrl(): string | undefined {
    return this.#daemon.consoleUrl;
  }

  acceptApplication(socket: Socket): void {
    void this.#started.then(() => this.#daemon.acceptApplication(socket));
  }

  status(): Promise<Status> {
    return this.#daemon.status();
  }

  async reload(): Promise<void> {
    await this.#started;
    await this.#daemon.reload();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    clearTimeout(this.#repairTimer);
    await this.#started;
    if (this.#isUp) await this.#daemon.stop();
  }

  async #start(verifiesAll = false): Promise<void> {
    this.#daemon = await Daemon.start({ ...this.#deps, verifiesAll });
    this.#isUp = true;
  }

  /** Keeps trying while the files are refused, since the archive or an operator may yet mend them. */
  async #startAfterDamage(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        return await this.#start(true);
      } catch (error) {
        if (!isDamage(error)) throw error;
        const afterMs = backoffMs(repairPause, this.#pauses++);
        const fields = { err: error, afterMs };
        this.#deps.logger.error(fields, 'the server cannot repair its files, and will try again');
        await pause(afterMs, undefined, { signal }).catch(() => {});
      }
    }
  }

  #fail(error: unknown): void {
    if (!needsRestart(error)) {
      this.#fatal(error);
      return;
    }
    if (this.#stopping.signal.aborted || this.#repairTimer !== undefined) return;
    const recurs = performance.now() - this.#repairedAt < repairPause.maxMs;
    if (!recurs) this.#pauses = 0;
    const afterMs = recurs ? backoffMs(repairPause, this.#pauses++) : 0;
    const fields = { err: error, afterMs };
    this.#deps.logger.error(fields, 'the server is restarting to repair its files');
    this.#repairTimer = setTimeout(() => this.#renew(error), afterMs);
  }

  /** @param damage the reason for the restart, if that is a damaged file */
  #renew(damage?: Error): void {
    if (this.#stopping.signal.aborted) return;
    this.#started = this.#started
      .then(async () => {
        const deadline = damage && setTimeout(() => this.#fatal(damage), stopAfterDamageMs);
        if (damage) await this.#daemon.saveDatabases().catch(() => {});
        await this.#daemon.stop();
        this.#isUp = false;
        clearTimeout(deadline);
        clearTimeout(this.#repairTimer);
        this.#repairTimer = undefined;
        if (damage) this.#repairedAt = performance.now();
        await (damage ? this.#startAfterDamage() : this.#start());
      })
      .catch(this.#fatal);
  }
}

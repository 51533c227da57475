import type { Socket } from 'node:net';
import type { Status } from '../observe/status.ts';
import { RestartNeededError } from '../storage/errors.ts';
import { Daemon } from './daemon.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';

/** How long a daemon with damaged files gets to stop, before the whole process exits instead. */
const stopAfterDamageMs = 30_000;
/** Damage that recurs within this time points to a failing disk, which no restart will repair. */
const minRepairIntervalMs = 10 * 60_000;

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
  #isStopping = false;
  readonly #fatal: DaemonDependencies['fatal'];
  /** Set while a daemon with damaged files is stopping. */
  #repairDeadline: NodeJS.Timeout | undefined;
  #repairedAt = Number.NEGATIVE_INFINITY;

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
    this.#isStopping = true;
    await this.#started;
    await this.#daemon.stop();
  }

  async #start(): Promise<void> {
    this.#daemon = await Daemon.start(this.#deps);
  }

  #fail(error: unknown): void {
    const isRepairable = error instanceof RestartNeededError && !this.#isStopping;
    if (isRepairable && this.#repairDeadline !== undefined) return;
    if (!isRepairable || performance.now() - this.#repairedAt < minRepairIntervalMs) {
      this.#fatal(error);
      return;
    }
    this.#deps.logger.error({ err: error }, 'the server is restarting to repair its files');
    this.#repairedAt = performance.now();
    this.#repairDeadline = setTimeout(() => this.#fatal(error), stopAfterDamageMs);
    this.#renew();
  }

  #renew(): void {
    if (this.#isStopping) return;
    this.#started = this.#started
      .then(() => this.#daemon.stop())
      .then(() => {
        clearTimeout(this.#repairDeadline);
        this.#repairDeadline = undefined;
      })
      .then(() => this.#start())
      .catch(this.#fatal);
  }
}

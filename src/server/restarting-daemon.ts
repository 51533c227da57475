import type { Socket } from 'node:net';
import type { Status } from '../observe/status.ts';
import { Daemon } from './daemon.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';

/**
 * Wraps a `Daemon`, and restarts it when its history has diverged from the leader's. On restart the
 * daemon sets its files aside and receives a fresh copy of the data from the leader. The process
 * keeps running, so this needs no service manager and also works in an embedded server.
 */
export class RestartingDaemon {
  readonly #deps: DaemonDependencies;
  /** The current daemon, which may be shutting down. */
  #daemon!: Daemon;
  /** Settles when the most recent start has completed. */
  #started!: Promise<unknown>;
  #isStopping = false;

  /** See `Daemon.start`. */
  static async start(deps: DaemonDependencies): Promise<RestartingDaemon> {
    const renewing = new RestartingDaemon(deps);
    renewing.#started = renewing.#start();
    await renewing.#started;
    return renewing;
  }

  private constructor(deps: DaemonDependencies) {
    this.#deps = { ...deps, onContradiction: () => this.#renew() };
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

  #renew(): void {
    if (this.#isStopping) return;
    this.#started = this.#started
      .then(() => this.#daemon.stop())
      .then(() => this.#start())
      .catch(this.#deps.fatal);
  }
}

import type { Socket } from 'node:net';
import type { Status } from '../operations/observe/status.ts';
import { Daemon } from './daemon.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';

/**
 * A `Daemon` that stops and starts again when it has met another history than its own. The start sets its files aside, and the leader sends it
 * the data anew. The process goes on, so this needs no service manager, and works inside of an application.
 */
export class RenewingDaemon {
  readonly #deps: DaemonDependencies;
  /** The daemon that runs, or that is being stopped. */
  #daemon!: Daemon;
  /** Settles when the last start has ended. */
  #started!: Promise<unknown>;
  #isStopping = false;

  /** See `Daemon.start`. */
  static async start(deps: DaemonDependencies): Promise<RenewingDaemon> {
    const renewing = new RenewingDaemon(deps);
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

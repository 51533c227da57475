import { closeSync } from 'node:fs';
import type { EmbeddedServer, ServerSettings } from '../embedded/index.ts';
import type { TestControls } from '../embedded/messages.ts';
import { startThread } from '../embedded/start-server.ts';
import { system } from '../runtime/native/system.ts';

/** A server in a `TestCluster`. */
export class TestServer {
  /** The address that clients connect to. It does not change across restarts. */
  readonly address: string;
  readonly #settings: ServerSettings;
  readonly #controls: TestControls;
  #running: EmbeddedServer | undefined;

  /** @internal */
  constructor(address: string, settings: ServerSettings, controls: TestControls) {
    this.address = address;
    this.#settings = { ...settings, address };
    this.#controls = controls;
  }

  /** False after `kill`. */
  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** Whether the server believes that it is the leader. */
  get isLeader(): boolean {
    return this.#running?.isLeader ?? false;
  }

  /** Kills the server immediately, like `kill -9`, and resolves once it has exited. */
  async kill(): Promise<void> {
    const server = this.#running;
    this.#running = undefined;
    if (server === undefined) return;
    await server.kill();
    const { dataDir } = this.#settings;
    if (dataDir === undefined) return;
    // Close the server's files explicitly. Unlike a killed process, a terminated thread leaves them
    // open, and they would still occupy memory after being deleted.
    for (const descriptor of system.descriptorsBelow(dataDir)) closeSync(descriptor);
  }

  /** Restarts a killed server with its data intact, and resolves once it is serving clients. */
  async start(): Promise<void> {
    if (this.#running !== undefined) return;
    this.#running = await startThread(this.#settings, {}, this.#controls);
    this.#running.on('error', () => {
      this.#running = undefined;
    });
  }
}

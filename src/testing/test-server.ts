import { closeSync } from 'node:fs';
import type { EmbeddedServer, ServerSettings } from '../embedded/index.ts';
import type { TestControls } from '../embedded/messages.ts';
import { startThread } from '../embedded/start-server.ts';
import { system } from '../native/system.ts';

/** One server of a `TestCluster`. */
export class TestServer {
  /** The address at which clients reach the server. It stays the same after a restart. */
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

  /** Whether the server leads, as far as it knows. */
  get isLeader(): boolean {
    return this.#running?.isLeader ?? false;
  }

  /** Kills the server at once, as `kill -9` does. Resolves when it has ended. */
  async kill(): Promise<void> {
    const server = this.#running;
    this.#running = undefined;
    if (server === undefined) return;
    await server.kill();
    const { dataDir } = this.#settings;
    if (dataDir === undefined) return;
    // A process that dies leaves no open files, but a thread does. The files would keep their memory after they were removed.
    for (const descriptor of system.descriptorsBelow(dataDir)) closeSync(descriptor);
  }

  /** Starts a server that was killed, with its data. Resolves when it serves clients. */
  async start(): Promise<void> {
    if (this.#running !== undefined) return;
    this.#running = await startThread(this.#settings, {}, this.#controls);
    this.#running.on('error', () => {
      this.#running = undefined;
    });
  }
}

import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Failure } from '../../base/errors.ts';
import { askControl } from '../../observe/control.ts';
import type { Terminal } from '../output/terminal.ts';
import type { ServerState } from './view.ts';

type Environment = Terminal['environment'];

const workerEntry = join(import.meta.dirname, 'server-worker.cjs');
/** A healthy server responds well within this time. */
const statusTimeoutMs = 400;

/** Where a demo server runs. */
export interface ServerLocation {
  readonly id: number;
  readonly address: string;
  /** The demo's temporary directory, which holds the data of all its servers. */
  readonly directory: string;
}

/** One demo server, across all its restarts. */
export class DemoServer {
  readonly id: number;
  readonly address: string;
  readonly #dir: string;
  readonly #flags: readonly string[];
  readonly #environment: Environment;
  #process: ChildProcess | undefined;
  /** Whether the server has responded since it was last started. */
  #hasResponded = false;

  constructor(location: ServerLocation, flags: readonly string[], environment: Environment) {
    this.id = location.id;
    this.address = location.address;
    this.#dir = location.directory;
    this.#flags = flags;
    this.#environment = environment;
  }

  /** Undefined while the server is dead. */
  get processId(): number | undefined {
    return this.#process?.pid;
  }

  /** Starts the server with its existing data. */
  start(): void {
    const { id, address } = this;
    const name = ['--id', String(id), '--address', address, '--data-dir', this.#directory()];
    const log = openSync(this.#log(), 'a');
    const args = [workerEntry, this.#dir, 'start', ...name, ...this.#flags];
    const child = spawn(process.execPath, args, {
      stdio: ['pipe', log, log],
      env: withoutSettings(this.#environment),
      // Use a separate process group. Ctrl-C signals the whole foreground group, but only the demo
      // should stop the servers.
      detached: true,
    });
    closeSync(log);
    this.#process = child;
    this.#hasResponded = false;
    const forget = (): void => {
      if (this.#process === child) this.#process = undefined;
    };
    child.once('exit', forget).once('error', forget);
    // Ignore errors on the pipe, which occur if the server exits before the demo closes its stdin.
    child.stdin?.on('error', () => {});
  }

  /** Sends SIGKILL, and resolves when the process has exited. */
  async kill(): Promise<void> {
    const child = this.#process;
    if (child === undefined) return;
    const gone = new Promise((resolve) => child.once('exit', resolve).once('error', resolve));
    child.kill('SIGKILL');
    await gone;
  }

  /** Returns the server's current state. */
  async state(): Promise<ServerState> {
    const state = await this.#queryState();
    if (this.#process === undefined) return 'dead';
    if (state === undefined) return this.#hasResponded ? 'hangs' : 'starting';
    this.#hasResponded = true;
    return state === 'preCandidate' ? 'candidate' : (state as ServerState);
  }

  /** Returns the server's last log message, which explains why it exited. */
  lastLogMessage(): string {
    const last = readFileSync(this.#log(), 'utf8').trimEnd().split('\n').at(-1) ?? '';
    const message = /"msg":"((?:[^"\\]|\\.)*)"/.exec(last)?.[1];
    return message ?? last.replace(/^dqlited: /, '');
  }

  /** Asks the server for its state. Returns undefined if it doesn't respond in time. */
  async #queryState(): Promise<string | undefined> {
    try {
      return (await askControl(this.#directory(), 'status', statusTimeoutMs, { limit: 0 })).state;
    } catch (error) {
      if (error instanceof Failure) return undefined;
      throw error;
    }
  }

  #directory(): string {
    return join(this.#dir, String(this.id));
  }

  #log(): string {
    return `${this.#directory()}.log`;
  }
}

/**
 * Removes dqlite and dqlited variables from the environment, since they are meant for some other
 * server.
 */
function withoutSettings(environment: Environment): Environment {
  const kept = Object.entries(environment).filter(([name]) => !/^(LIB)?DQLITED?_/.test(name));
  return Object.fromEntries(kept);
}

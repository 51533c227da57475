import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { outside } from './outside.ts';
import { refuseSecrets } from './secrets.ts';

// Re-exported because most tests need both a port and a server.
export { freePort, lastingPort } from './ports.ts';

/** A server that runs in another process, on 127.0.0.1. */
export interface ServerProcess {
  readonly port: number;
  readonly address: string;
  readonly processId: number;
  readonly running: boolean;
  /** "running", or how the process exited, for use in messages. */
  readonly ending: string;
  /** Returns everything that the server has written to stderr. */
  log(): string;
  /** Returns the resident set size, read from /proc. */
  residentBytes(): number;
  /** Sends SIGKILL, and resolves once the process has exited. */
  kill(): Promise<void>;
  /**
   * Sends SIGTERM, followed by SIGKILL after 20 s. Resolves to the exit code, or to null if the
   * process was killed.
   */
  stop(): Promise<number | null>;
}

/** How to start a server. */
export interface ServerCommand {
  readonly command: string;
  readonly args: readonly string[];
  readonly port: number;
  /** The text that the server prints on stdout when it is ready. */
  readonly ready: string;
  /** After this long, a server that is not ready is killed. */
  readonly startTimeoutMs?: number;
  readonly environment?: Readonly<Record<string, string | undefined>>;
}

const defaultStartTimeoutMs = 60_000;
const stopTimeoutMs = 20_000;
const maximumLogBytes = 64 << 20;

/** Starts a server and resolves once it is ready. Rejects with its stderr if it exits first. */
export async function startServer(description: ServerCommand): Promise<ServerProcess> {
  const { server, ready } = launchServer(description);
  await ready;
  return server;
}

/** Like `startServer`, but does not wait, for a server that may never become ready. */
export function launchServer(description: ServerCommand): {
  readonly server: ServerProcess;
  readonly ready: Promise<void>;
} {
  const child = spawn(...outside(description.command, description.args), {
    stdio: ['ignore', 'pipe', 'pipe'],
    // biome-ignore lint/style/noProcessEnv: the server inherits the environment of the test
    env: { ...process.env, ...description.environment },
  });
  const server = new Child(child, description.port);
  running.add(child);
  child.once('exit', () => running.delete(child));
  return { server, ready: server.untilReady(description) };
}

/**
 * The servers that this test process started. They are killed when it exits, for whatever reason.
 */
const running = new Set<ChildProcess>();
function killAll(): void {
  for (const child of running) child.kill('SIGKILL');
}
process.once('exit', killAll);
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) {
  process.once(signal, () => {
    killAll();
    process.kill(process.pid, signal);
  });
}

class Child implements ServerProcess {
  readonly port: number;
  readonly #child: ChildProcess;
  readonly #exited: Promise<number | null>;
  #log = '';

  constructor(child: ChildProcess, port: number) {
    this.#child = child;
    this.port = port;
    this.#exited = new Promise((resolve) => {
      child.once('exit', (code) => resolve(code));
      child.once('error', (error) => {
        this.#log += String(error);
        resolve(null);
      });
    });
    let lastText = '';
    child.stderr?.on('data', (bytes: Buffer) => {
      if (this.#log.length < maximumLogBytes) this.#log += bytes.toString();
      // Keep the end of the previous chunk, because a secret may be split across two chunks.
      lastText = lastText.slice(-100) + bytes.toString();
      refuseSecrets(lastText);
      // A server survives a bug in one session by closing that session, so fail the test when the
      // log reports one.
      if (lastText.includes('closed a session after an internal error')) {
        throw new Error(`a session has failed an assertion: ${this.#log.slice(-3000)}`);
      }
    });
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  get processId(): number {
    return this.#child.pid ?? 0;
  }

  get running(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  get ending(): string {
    const { exitCode, signalCode } = this.#child;
    if (this.running) return 'running';
    return signalCode === null ? `ended with exit code ${exitCode}` : `ended by ${signalCode}`;
  }

  log(): string {
    return this.#log;
  }

  residentBytes(): number {
    const status = readFileSync(`/proc/${this.processId}/status`, 'utf8');
    return Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1] ?? 0) * 1024;
  }

  async untilReady({
    ready,
    startTimeoutMs = defaultStartTimeoutMs,
  }: ServerCommand): Promise<void> {
    let output = '';
    const said = new Promise<'ready'>((resolve) => {
      this.#child.stdout?.on('data', (bytes: Buffer) => {
        output += bytes.toString();
        if (output.startsWith(ready)) resolve('ready');
      });
    });
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), startTimeoutMs);
    const first = await Promise.race([said, this.#exited]);
    clearTimeout(timer);
    if (first !== 'ready') throw new Error(`the server did not start: ${output}${this.#log}`);
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  async stop(): Promise<number | null> {
    this.#child.kill('SIGTERM');
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), stopTimeoutMs);
    const code = await this.#exited;
    clearTimeout(timer);
    return code;
  }
}

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import type { PasswordHash } from './password-hash.ts';
import type { PasswordRequest } from './password-worker.ts';

/**
 * Selects the worker's entry point: the TypeScript file when running from source, and the compiled
 * file otherwise.
 */
const isSource = import.meta.url.endsWith('.ts');

/**
 * Read the worker's code at startup, because an upgrade may replace the file before the first login
 * starts the thread.
 */
const program = isSource
  ? new URL('./password-worker.ts', import.meta.url)
  : readFileSync(new URL('./password-worker.cjs', import.meta.url), 'utf8');

/** The thread uses several megabytes, so it exits after being idle for this long. */
const idleMs = 30_000;

/**
 * Verifies passwords on a low-priority thread, so that password guessing doesn't slow down other
 * clients' requests.
 */
export class PasswordThread {
  #worker: Worker | undefined;
  #idle: NodeJS.Timeout | undefined;

  /**
   * Resolves to true if the password matches the hash. Only one call may be in flight at a time.
   * Rejects if the thread fails.
   */
  readonly compare = async (password: string, { text: hash }: PasswordHash): Promise<boolean> => {
    clearTimeout(this.#idle);
    this.#worker ??= this.#start();
    const result = once(this.#worker, 'message') as Promise<[boolean]>;
    this.#worker.postMessage({ password, hash } satisfies PasswordRequest);
    const [isRight] = await result;
    this.#idle = setTimeout(() => this.close(), idleMs).unref();
    return isRight;
  };

  close(): void {
    clearTimeout(this.#idle);
    void this.#worker?.terminate();
    this.#worker = undefined;
  }

  #start(): Worker {
    const worker = new Worker(program, { name: 'passwords', eval: !isSource });
    // Just forget the failed worker here. `compare` reports the error to its caller.
    worker.on('error', () => {
      this.#worker = undefined;
    });
    worker.unref();
    return worker;
  }
}

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import type { PasswordHash } from './password-hash.ts';
import type { PasswordQuestion } from './password-worker.ts';

/** The compiled file runs the compiled thread, the source runs the source. */
const isSource = import.meta.url.endsWith('.ts');

/** Read now, because an upgrade may have replaced the file when a password comes. */
const program = isSource
  ? new URL('./password-worker.ts', import.meta.url)
  : readFileSync(new URL('./password-worker.cjs', import.meta.url), 'utf8');

/** After this time without a new password the thread ends: it takes some megabytes. */
const IDLE_MS = 30_000;

/**
 * Compares passwords with their hashes, on a thread that runs when nothing else needs the processor. Somebody who tries passwords
 * does not make the requests of others slower.
 */
export class PasswordThread {
  #worker: Worker | undefined;
  #idle: NodeJS.Timeout | undefined;

  /** Whether this is the password. Call it again only after it has answered. Rejects when the thread fails. */
  readonly compare = async (password: string, { text: hash }: PasswordHash): Promise<boolean> => {
    clearTimeout(this.#idle);
    this.#worker ??= this.#start();
    const answer = once(this.#worker, 'message') as Promise<[boolean]>;
    this.#worker.postMessage({ password, hash } satisfies PasswordQuestion);
    const [isRight] = await answer;
    this.#idle = setTimeout(() => this.close(), IDLE_MS).unref();
    return isRight;
  };

  close(): void {
    clearTimeout(this.#idle);
    void this.#worker?.terminate();
    this.#worker = undefined;
  }

  #start(): Worker {
    const worker = new Worker(program, { name: 'passwords', eval: !isSource });
    // `compare` reports the error.
    worker.on('error', () => {
      this.#worker = undefined;
    });
    worker.unref();
    return worker;
  }
}

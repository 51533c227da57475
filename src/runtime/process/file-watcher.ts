import { stat } from 'node:fs/promises';
import type { Timer } from '../../base/clock.ts';
import { checkEvery } from './node-clock.ts';

/** The polling interval. */
const periodMs = 1000;

/**
 * Calls `changed` a few seconds after files change, debouncing files that are replaced in quick
 * succession. It polls by path, because certificates are often rotated by swapping a symbolic link,
 * which triggers no file event.
 */
export class FileWatcher {
  readonly #paths: readonly string[];
  readonly #changed: () => void;
  readonly #timer: Timer;
  #known: string | undefined;
  #latest: string | undefined;

  constructor(paths: readonly string[], changed: () => void) {
    this.#paths = paths;
    this.#changed = changed;
    this.#timer = checkEvery(periodMs, () => void this.#poll());
    void this.#poll();
  }

  close(): void {
    this.#timer.cancel();
  }

  async #poll(): Promise<void> {
    const before = this.#latest;
    this.#latest = (await Promise.all(this.#paths.map(stateOf))).join();
    this.#known ??= this.#latest;
    // Debounce: wait until two consecutive polls agree, since another file may be about to change.
    if (this.#latest === this.#known || this.#latest !== before) return;
    this.#known = this.#latest;
    this.#changed();
  }
}

async function stateOf(path: string): Promise<string> {
  const found = await stat(path).catch(() => undefined);
  return found === undefined ? 'missing' : `${found.ino}-${found.mtimeMs}-${found.size}`;
}

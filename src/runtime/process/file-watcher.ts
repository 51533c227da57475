import { stat } from 'node:fs/promises';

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
  readonly #timer: NodeJS.Timeout;
  #known: string | undefined;
  #latest: string | undefined;

  constructor(paths: readonly string[], changed: () => void) {
    this.#paths = paths;
    this.#changed = changed;
    this.#timer = setInterval(() => void this.#poll(), periodMs).unref();
    void this.#poll();
  }

  close(): void {
    clearInterval(this.#timer);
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

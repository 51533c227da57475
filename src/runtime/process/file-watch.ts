import { stat } from 'node:fs/promises';

/** How often the files are looked at. */
const PERIOD_MS = 1000;

/**
 * Calls `changed` some seconds after files have changed, and once for files that are replaced one after the other. Looks at the
 * files by their paths: certificates are often behind symbolic links that are replaced, for which the kernel reports no event.
 */
export class FileWatch {
  readonly #paths: readonly string[];
  readonly #changed: () => void;
  readonly #timer: NodeJS.Timeout;
  #known: string | undefined;
  #latest: string | undefined;

  constructor(paths: readonly string[], changed: () => void) {
    this.#paths = paths;
    this.#changed = changed;
    this.#timer = setInterval(() => void this.#look(), PERIOD_MS).unref();
    void this.#look();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #look(): Promise<void> {
    const before = this.#latest;
    this.#latest = (await Promise.all(this.#paths.map(stateOf))).join();
    this.#known ??= this.#latest;
    // Another file may follow: waits until nothing has changed since the last look.
    if (this.#latest === this.#known || this.#latest !== before) return;
    this.#known = this.#latest;
    this.#changed();
  }
}

async function stateOf(path: string): Promise<string> {
  const found = await stat(path).catch(() => undefined);
  return found === undefined ? 'missing' : `${found.ino}-${found.mtimeMs}-${found.size}`;
}

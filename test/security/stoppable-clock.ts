import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { directoryUntilExit } from '../support/daemon.ts';
import { replaceFile } from '../support/replace-file.ts';

/** Controls `Date.now` in the servers that are started with its `preload`. */
export class StoppableClock {
  /** The value for the `preload` option of `startDaemon`. */
  readonly preload: string;
  readonly #file = join(directoryUntilExit(), 'now');

  constructor() {
    const url = pathToFileURL(join(import.meta.dirname, 'stoppable-clock-preload.mjs'));
    url.searchParams.set('file', this.#file);
    this.preload = url.href;
    this.release();
  }

  /** Holds the clock at this Unix time. */
  stopAt(timeMs: number): void {
    replaceFile(this.#file, String(timeMs));
  }

  /** Returns to the real time. */
  release(): void {
    replaceFile(this.#file, '');
  }
}

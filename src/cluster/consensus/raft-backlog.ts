/**
 * Counts bytes from peers that wait for the disk or for the state machine. Above the limit this server stops reading from
 * peers. It reads again when half of the limit is left.
 */
export class Backlog {
  readonly #limitBytes: number;
  readonly #pause: () => void;
  readonly #resume: () => void;
  #bytes = 0;
  #paused = false;
  #waiting: (() => void)[] = [];

  constructor(limitBytes: number, pause: () => void, resume: () => void) {
    this.#limitBytes = limitBytes;
    this.#pause = pause;
    this.#resume = resume;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Resolves when at most half of the limit is left. */
  untilLow(): Promise<void> {
    if (this.#isLow()) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #isLow(): boolean {
    return this.#bytes <= this.#limitBytes / 2;
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#paused || this.#bytes <= this.#limitBytes) return;
    this.#paused = true;
    this.#pause();
  }

  remove(bytes: number): void {
    this.#bytes -= bytes;
    if (!this.#isLow()) return;
    for (const resolve of this.#waiting.splice(0)) resolve();
    if (!this.#paused) return;
    this.#paused = false;
    this.#resume();
  }
}

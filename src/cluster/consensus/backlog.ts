/**
 * Applies backpressure to peers by counting received bytes that are still waiting for the disk or
 * the state machine. Reading from peers pauses above the limit, and resumes once the backlog has
 * dropped to half of it.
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

  /** Resolves once the backlog is at most half the limit. */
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

import { mix } from './chain.ts';

/** Records the events of a run as a hash, and optionally keeps the most recent ones as text. */
export class Trace {
  readonly #keep: number;
  #lines: string[] = [];
  #hash = 0;
  #count = 0;

  /** @param keep the number of lines to keep; 0 makes runs much faster */
  constructor(keep: number) {
    this.#keep = keep;
  }

  /** A hash that distinguishes runs whose events or timing differ. */
  get hash(): number {
    return this.#hash;
  }

  /** The number of events. */
  get count(): number {
    return this.#count;
  }

  get lines(): readonly string[] {
    return this.#lines.slice(-this.#keep);
  }

  /** @param source the id of a server, or `-` */
  add(nowMs: number, source: string, line: () => string): void {
    this.#count++;
    this.#hash = mix(mix(this.#hash, Math.round(nowMs * 1000)), source.charCodeAt(0));
    if (this.#keep === 0) return;
    this.#lines.push(`${nowMs.toFixed(3).padStart(10)} ${source} ${line()}`);
    if (this.#lines.length > 4 * this.#keep) this.#lines = this.#lines.slice(-this.#keep);
  }
}

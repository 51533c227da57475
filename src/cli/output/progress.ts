import type { Terminal } from './terminal.ts';

/** The minimum interval between redraws. */
const periodMs = 100;
const barWidth = 30;

/** Shows the progress of a long command. It prints nothing unless stderr is a terminal. */
export class ProgressBar {
  readonly #terminal: Terminal;
  readonly #title: string;
  readonly #startedAt = performance.now();
  #drawnAt = 0;

  constructor(terminal: Terminal, title: string) {
    this.#terminal = terminal;
    this.#title = title;
  }

  /** Redraws the bar. Pass undefined as `totalBytes` if the total is unknown. */
  show(doneBytes: number, totalBytes: number | undefined): void {
    const now = performance.now();
    if (this.#terminal.err.isTTY !== true || now - this.#drawnAt < periodMs) return;
    this.#drawnAt = now;
    const speed = megabytes((1000 * doneBytes) / Math.max(1, now - this.#startedAt));
    const parts = [this.#title, ...partsOf(doneBytes, totalBytes), `${speed} MB/s`];
    this.#terminal.err.write(`\r\u001b[K${parts.join('  ')}`);
  }

  /** Erases the bar. */
  end(): void {
    if (this.#drawnAt > 0) this.#terminal.err.write('\r\u001b[K');
  }
}

function partsOf(doneBytes: number, totalBytes: number | undefined): string[] {
  if (totalBytes === undefined) return [`${megabytes(doneBytes)} MB`];
  const share = totalBytes === 0 ? 1 : doneBytes / totalBytes;
  const full = Math.round(share * barWidth);
  const bar = '█'.repeat(full) + '░'.repeat(barWidth - full);
  return [bar, `${Math.floor(100 * share)} % of ${megabytes(totalBytes)} MB`];
}

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(bytes < 1e7 ? 1 : 0);
}

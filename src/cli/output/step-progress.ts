import type { Terminal } from './terminal.ts';

/** A terminal's line is redrawn. Anywhere else each report adds a line, so they are rarer. */
const periodMs = { terminal: 200, log: 3000 } as const;

/** Shows which step a long command is at. A short one prints nothing. */
export class StepProgress {
  readonly #output: Terminal['err'];
  readonly #periodMs: number;
  readonly #startedAt = performance.now();
  #shownAt = this.#startedAt;
  #step = '';
  #timer: NodeJS.Timeout | undefined;

  constructor({ err }: Terminal) {
    this.#output = err;
    this.#periodMs = err.isTTY ? periodMs.terminal : periodMs.log;
  }

  /** Reports this step until the next call, or until `end`. */
  show(step: string): void {
    this.#step = step;
    this.#timer ??= setInterval(() => this.show(this.#step), periodMs.terminal);
    const now = performance.now();
    if (now - this.#shownAt < this.#periodMs) return;
    this.#shownAt = now;
    const text = `${step} (${Math.round((now - this.#startedAt) / 1000)} s)`;
    this.#output.write(this.#output.isTTY ? `\r\u001b[K${text}` : `${text}\n`);
  }

  /** Makes room for a message. The next report appears below it. */
  clear(): void {
    if (this.#timer !== undefined && this.#output.isTTY) this.#output.write('\r\u001b[K');
  }

  /** Call this before anything else is printed. */
  end(): void {
    this.clear();
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

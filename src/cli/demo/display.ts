import { hasStyle, type Terminal } from '../output/terminal.ts';
import { lineOf, type ServerView, screenOf, type View } from './view.ts';

/**
 * Renders the demo as a live view, or as one line per second if the output doesn't support colors.
 */
export class Display {
  readonly #terminal: Terminal;
  readonly #isLive: boolean;
  #drawnLines = 0;
  #printedSecond = 0;
  #printedProcesses = '';

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
    this.#isLive = hasStyle(terminal);
  }

  show(view: View): void {
    if (this.#isLive) this.#draw(screenOf(view));
    else this.#print(view);
  }

  #draw(lines: readonly string[]): void {
    const up = this.#drawnLines === 0 ? '' : `\u001b[${this.#drawnLines}A`;
    // Disable line wrapping. The redraw moves the cursor up one row per line, which would fall
    // short if a line had wrapped.
    const text = lines.map((line) => `${line}\u001b[K\n`).join('');
    this.#terminal.out.write(`\u001b[?7l${up}${text}\u001b[?7h`);
    this.#drawnLines = lines.length;
  }

  #print(view: View): void {
    const second = Math.floor(view.elapsedMs / 1000);
    const processes = processesOf(view.servers);
    if (processes !== this.#printedProcesses) this.#terminal.out.write(processes);
    if (second !== this.#printedSecond) this.#terminal.out.write(`${lineOf(view)}\n`);
    this.#printedProcesses = processes;
    this.#printedSecond = second;
  }
}

function processesOf(servers: readonly ServerView[]): string {
  return servers
    .map(({ id, processId }) =>
      processId === undefined
        ? `server ${id} is dead\n`
        : `to kill server ${id}: kill -9 ${processId}\n`,
    )
    .join('');
}

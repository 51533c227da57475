import { once } from 'node:events';
import process from 'node:process';
import { escapedLines } from '../../base/terminal-text.ts';
import type { RowTarget } from '../../formats/row-printers.ts';

/** Where a command reads and writes: data to `out`, talk to `err`. Tests pass their own. */
export interface Terminal {
  readonly in: NodeJS.ReadableStream & {
    readonly isTTY?: boolean;
    /** Raw: keys come one by one, and Ctrl-C is a key. */
    setRawMode?(isRaw: boolean): unknown;
  };
  readonly out: NodeJS.WritableStream & { readonly isTTY?: boolean };
  readonly err: NodeJS.WritableStream & { readonly isTTY?: boolean };
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/** The input and output of this process. When the reader of stdout has ended (`| head`), the process ends silently. */
export function processTerminal(): Terminal {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(0);
    process.stderr.write(`dqlited: the output cannot be written: ${error.message}\n`);
    process.exit(1);
  });
  // Ignore errors when messages cannot be written.
  process.stderr.on('error', () => {});
  return {
    in: process.stdin,
    out: process.stdout,
    err: process.stderr,
    // biome-ignore lint/style/noProcessEnv: the one place where the CLI reads the environment
    environment: process.env,
  };
}

/** Writes data to stdout. Waits when the reader is slow. */
export async function print(terminal: Terminal, text: string | Uint8Array): Promise<void> {
  if (!terminal.out.write(text)) await once(terminal.out, 'drain');
}

/** Where the rows of a query are printed. */
export function rowsTo(terminal: Terminal): RowTarget {
  return {
    write: (text) => print(terminal, text),
    isTerminal: terminal.out.isTTY === true,
    dim: (text) => dim(terminal, text),
  };
}

/** Writes a message for the user to stderr. Escapes control characters, which may come from names that others have chosen. */
export function say(terminal: Terminal, line: string, style: 'plain' | 'dim' = 'plain'): void {
  const text = escapedLines(line);
  terminal.err.write(`${style === 'dim' ? dim(terminal, text) : text}\n`);
}

/** Dim text for what is not data, where colours are wanted. */
export function dim(terminal: Terminal, text: string): string {
  return hasStyle(terminal) ? `\u001b[2m${text}\u001b[22m` : text;
}

/** Whether colours are wanted (https://no-color.org) and the output is a terminal that shows them. */
export function hasStyle({ out, environment }: Terminal): boolean {
  const { NO_COLOR, TERM } = environment;
  return out.isTTY === true && !NO_COLOR && TERM !== 'dumb';
}

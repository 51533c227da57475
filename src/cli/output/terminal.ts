import { once } from 'node:events';
import process from 'node:process';
import { Writable } from 'node:stream';
import { escapedLines } from '../../base/terminal-text.ts';
import type { RowTarget } from '../../formats/row-printers.ts';
import {
  type StandardStream,
  standardError,
  standardOutput,
} from '../../runtime/process/standard-streams.ts';

/**
 * A command's standard streams and environment. Data goes to `out` and messages to `err`. Tests
 * substitute their own.
 */
export interface Terminal {
  readonly in: NodeJS.ReadableStream & {
    destroy?(): unknown;
    readonly isTTY?: boolean;
    /** In raw mode, keys arrive one at a time and Ctrl-C is an ordinary key. */
    setRawMode?(isRaw: boolean): unknown;
  };
  readonly out: NodeJS.WritableStream & { readonly isTTY?: boolean };
  readonly err: NodeJS.WritableStream & { readonly isTTY?: boolean };
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/**
 * Returns this process's terminal. If stdout is closed early, as with `| head`, the process exits
 * silently.
 */
export function processTerminal(): Terminal {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(0);
    process.stderr.write(`dqlited: the output cannot be written: ${error.message}\n`);
    process.exit(1);
  });
  // Ignore failures to write messages.
  process.stderr.on('error', () => {});
  return terminalWith(process.stdout, process.stderr);
}

/**
 * Returns the terminal of a server process. Writing to it never blocks or fails, so a stalled or
 * closed log pipe cannot stop the server.
 */
export function serverTerminal(): Terminal {
  const writable = (stream: StandardStream, original: NodeJS.WriteStream): Terminal['out'] => {
    // Ignore errors on the original stream too, because other code, such as a user-defined function
    // that prints, may still write to it.
    original.on('error', () => {});
    const write = (chunk: Buffer, _: string, done: () => void): void => {
      stream.write(chunk.toString());
      done();
    };
    return Object.assign(new Writable({ write }), { isTTY: original.isTTY });
  };
  return terminalWith(
    writable(standardOutput, process.stdout),
    writable(standardError, process.stderr),
  );
}

function terminalWith(out: Terminal['out'], err: Terminal['err']): Terminal {
  return {
    in: process.stdin,
    out,
    err,
    // biome-ignore lint/style/noProcessEnv: the one place where the CLI reads the environment
    environment: process.env,
  };
}

/** Writes data to stdout, and waits for it to drain if the reader is slow. */
export async function print(terminal: Terminal, text: string | Uint8Array): Promise<void> {
  if (!terminal.out.write(text)) await once(terminal.out, 'drain');
}

/** Returns a target that prints query rows to stdout. */
export function rowsTo(terminal: Terminal): RowTarget {
  return {
    write: (text) => print(terminal, text),
    isTerminal: terminal.out.isTTY === true,
    dim: (text) => dim(terminal, text),
  };
}

/**
 * Writes a message for the user to stderr. Control characters are escaped, since they may come from
 * untrusted names.
 */
export function say(terminal: Terminal, line: string, style: 'plain' | 'dim' = 'plain'): void {
  const text = escapedLines(line);
  terminal.err.write(`${style === 'dim' ? dim(terminal, text) : text}\n`);
}

/** Dims text that is not data, if colors are enabled. */
export function dim(terminal: Terminal, text: string): string {
  return hasStyle(terminal) ? `\u001b[2m${text}\u001b[22m` : text;
}

/**
 * Returns true if stdout is a terminal that supports colors and they are not disabled
 * (https://no-color.org).
 */
export function hasStyle({ out, environment }: Terminal): boolean {
  const { NO_COLOR, TERM } = environment;
  return out.isTTY === true && !NO_COLOR && TERM !== 'dumb';
}

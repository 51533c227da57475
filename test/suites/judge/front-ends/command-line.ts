import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { outside } from '../../../support/outside.ts';
import { query, type Statement } from '../statements.ts';
import { type FrontEnd, type Seen, type Told, textOf } from '../told.ts';
import type { Place } from './place.ts';

/** The script pauses after this query, so that a fault can be injected between two statements. */
const marker = query("SELECT 'half' AS marker");

/** Drives `dqlited sql` with a script on stdin, one statement per line. */
export class CommandLineFrontEnd implements FrontEnd {
  readonly hasSession = false;
  readonly #place: Place;

  constructor(place: Place) {
    this.#place = place;
  }

  async send(asked: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]> {
    const { program, database, servers, random } = this.#place;
    const half = random.int(0, Math.min(asked.length, 3));
    const [first, rest] = [[...asked.slice(0, half), marker], asked.slice(half)];
    const args = ['sql', database, '--format', 'json', '--servers', servers.addresses.join()];
    const child = spawn(...outside(program, args));
    let [out, err, goesOn] = ['', '', false];
    child.stdout.setEncoding('utf8').on('data', (piece) => {
      out += piece;
      if (goesOn || !out.includes('"half"')) return;
      goesOn = true;
      void underWay().then(() => child.stdin.end(textOf(rest)));
    });
    child.stderr.setEncoding('utf8').on('data', (piece) => {
      err += piece;
      // After an error, the program may block until its input is closed.
      if (!goesOn && !err.includes('no leader found yet')) child.stdin.end();
    });
    child.stdin.on('error', () => {});
    // Start with a comment, because an error on the first line is reported without a line number.
    child.stdin.write(`-- a script\n${textOf(first)}`);
    const [code] = await once(child, 'close');
    const statements = goesOn ? [...first, ...rest] : first;
    const seen = seenIn(out, statements);
    if (code === 0) return [{ statements, outcome: 'done', seen }];
    return toldOfError(err.trim(), statements, seen);
  }

  async endSession(): Promise<void> {}
}

/** Parses the output. Each query prints a JSON array whose last line ends with a bracket. */
function seenIn(out: string, statements: readonly Statement[]): Seen[] {
  const printed = out.match(/^\[[\s\S]*?\]$/gm) ?? [];
  return statements.map(({ hasRows }) => {
    const text = hasRows === true ? printed.shift() : undefined;
    return text === undefined ? {} : { rows: JSON.parse(text).map(Object.values) };
  });
}

/**
 * Works out the outcome of each statement of a script from the error message of `dqlited sql`. The
 * message names the lines that failed, and all lines before those have run.
 */
function toldOfError(
  error: string,
  statements: readonly Statement[],
  seen: readonly Seen[],
): Told[] {
  const [, from, to = from] = /lines? (\d+)(?: to (\d+))?/.exec(error) ?? [];
  const start = from === undefined ? 0 : Number(from) - 2;
  const end = to === undefined ? statements.length : Number(to) - 1;
  const isUnknown = /may or may not|may have been|leadership lost/.test(error);
  const isLost =
    /not leader|no leader|no database opened|run it again|rolled back: begin again|interrupted/.test(
      error,
    );
  const isBroken = /connection|no server is responding/.test(error);
  const outcome = isUnknown || (isBroken && !isLost) ? 'unknown' : isLost ? 'lost' : 'failed';
  return [
    { statements: statements.slice(0, start), outcome: 'done', seen },
    { statements: statements.slice(start, end), outcome, error },
  ];
}

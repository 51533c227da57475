import type { Wait } from '../changes/pages.ts';
import { STEP_WORK } from '../runtime/slices/time-slice.ts';
import { eventJson, type FeedEvent } from './change-json.ts';

/*
 * The payload of a record is a sequence of runs, so that a filter by table parses no JSON. A run is:
 *
 *   uint32  size of the names
 *   uint32  size of the events
 *   the names of the table in UTF-8: a renamed table has two, with a NUL between them, and an event of the whole database has none
 *   the events as JSON, with commas between them
 */

/** A transaction goes on in another line when a line has this size. A row is never split. */
export const lineBytes = 256 * 1024;

const runHeadBytes = 8;
/** Text leaves the heap at this length. */
const heldLength = 32 * 1024;
/** The work between two moments at which the search for changes may give way. */
const searchWork = 16 * STEP_WORK;

/** A number: so much work was done, see `giveWay`. A promise: await it before the next step. */
export type Step = number | Promise<unknown>;

/** Which tables a reader wants. */
export type TableFilter = (table: string) => boolean;

/** Yields the payloads of all lines but the last, and returns that of the last one. */
export function* payloadsOf(events: Iterable<FeedEvent | Wait>): Generator<Buffer | Step, Buffer> {
  let payload = new PayloadWriter();
  for (const event of events) {
    if (event === undefined || event instanceof Promise) {
      yield event ?? searchWork;
      continue;
    }
    if (payload.size >= lineBytes) {
      yield payload.finish();
      payload = new PayloadWriter();
    }
    payload.beginEvent(namesOf(event));
    const json = eventJson(event);
    for (const piece of typeof json === 'string' ? [json] : json) {
      payload.write(piece);
      yield STEP_WORK + piece.length;
    }
  }
  return payload.finish();
}

/** The JSON of the runs that a reader wants, without a copy. */
export function wantedRuns(payload: Buffer, isWanted: TableFilter): Buffer[] {
  const runs: Buffer[] = [];
  for (let at = 0; at < payload.length; ) {
    const start = at + runHeadBytes + payload.readUInt32LE(at);
    const end = start + payload.readUInt32LE(at + 4);
    const names = payload.toString('utf8', at + runHeadBytes, start);
    if (names === '' || names.split('\0').some(isWanted)) runs.push(payload.subarray(start, end));
    at = end;
  }
  return runs;
}

function namesOf(event: FeedEvent): string {
  if (!('table' in event)) return '';
  const oldName = 'type' in event ? event.oldName : undefined;
  // A table may have the empty name.
  return oldName === undefined ? event.table || '\0' : `${event.table}\0${oldName}`;
}

class PayloadWriter {
  readonly #pieces: Buffer[] = [];
  #bytes = 0;
  #text = '';
  #run: { readonly names: string; readonly head: Buffer; readonly start: number } | undefined;

  /** About the bytes so far. */
  get size(): number {
    return this.#bytes + this.#text.length;
  }

  beginEvent(names: string): void {
    if (this.#run?.names === names) {
      this.#text += ',';
      return;
    }
    this.#endRun();
    const head = Buffer.from(' '.repeat(runHeadBytes) + names);
    head.writeUInt32LE(head.length - runHeadBytes, 0);
    this.#add(head);
    this.#run = { names, head, start: this.#bytes };
  }

  write(text: string): void {
    this.#text += text;
    if (this.#text.length > heldLength) this.#encodeText();
  }

  finish(): Buffer {
    this.#endRun();
    return Buffer.concat(this.#pieces, this.#bytes);
  }

  #endRun(): void {
    if (this.#run === undefined) return;
    this.#encodeText();
    this.#run.head.writeUInt32LE(this.#bytes - this.#run.start, 4);
  }

  #encodeText(): void {
    this.#add(Buffer.from(this.#text));
    this.#text = '';
  }

  #add(piece: Buffer): void {
    this.#pieces.push(piece);
    this.#bytes += piece.length;
  }
}

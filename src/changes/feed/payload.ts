import { stepWork } from '../../runtime/slices/time-slice.ts';
import type { Scope } from '../diff/change.ts';
import type { Wait } from '../diff/pages.ts';
import { eventJson, type FeedEvent } from './change-json.ts';
import type { StoredFormat } from './record.ts';
import { isInScope, type TableFilter } from './table-filter.ts';
import { renderValues, type ValueFormat, withoutLineBreaks } from './value-marks.ts';

/*
 * A record's payload is a sequence of *runs*, so that filtering by table does not have to parse
 * events. Each run consists of:
 *
 *   uint32  size of the label
 *   uint32  size of the events
 *   the label, which determines the readers that receive the run
 *   the events as comma-separated JSON
 *
 * In format 2, the label is a `Scope` as JSON, and values carry type marks (see value-marks.ts). An
 * empty run is a placeholder for rows that were too large to store, so its readers must start over.
 *
 * In format 1, which is only read, the label is a NUL-separated list of table names: two for a renamed table or a
 * shadow table, and none for a database-level event. There are no type marks and no fallbacks.
 */

/** Once a line reaches this size, the transaction continues on a new line. A row is never split. */
export const lineBytes = 256 * 1024;

const runHeadBytes = 8;
/** Pending text is moved off the heap into a Buffer once it reaches this length. */
const heldLength = 32 * 1024;
/**
 * `ChangeFinder` yields periodically while it searches pages for changes. Each such yield counts as
 * this much work against the current time slice.
 */
const searchWork = 16 * stepWork;

const comma = Buffer.from(',');
const alterOpening = '{"op":"alter"';
const wholeDatabase: Scope = { tables: [] };

/**
 * A step of a time-sliced job: either the amount of work done (see `yieldIfSliceExpired`), or a
 * promise to await before the next step.
 */
export type Step = number | Promise<unknown>;

/** The events that a reader wants, and the format of their values. */
export interface Selection {
  readonly isWanted: TableFilter;
  readonly values: ValueFormat;
}

/**
 * Why a record cannot be served to a reader:
 * - `untyped`: the reader wants typed values, but the record is in format 1.
 * - `renamed`: a table was renamed to a name that the reader follows, and the record does not
 *   contain the table's rows.
 */
export type Shortfall = 'untyped' | 'renamed';

/**
 * Encodes events into payloads, one for each line of the feed. The last payload is returned, and
 * all earlier ones are yielded.
 */
export function* payloadsOf(events: Iterable<FeedEvent | Wait>): Generator<Buffer | Step, Buffer> {
  let payload = new PayloadWriter();
  const labelOf = scopeLabels();
  for (const event of events) {
    if (event === undefined || event instanceof Promise) {
      yield event ?? searchWork;
      continue;
    }
    if (payload.size >= lineBytes) {
      yield payload.finish();
      payload = new PayloadWriter();
    }
    if (event.op === 'omitted') {
      payload.addEmptyRun(labelOf(event));
      continue;
    }
    payload.beginEvent(labelOf(event));
    const json = eventJson(event, 'marked');
    for (const piece of typeof json === 'string' ? [json] : json) {
      payload.write(piece);
      yield stepWork + piece.length;
    }
  }
  return payload.finish();
}

/**
 * Returns the comma-separated JSON of the events that a reader wants, as chunks that are mostly
 * views into the payload.
 */
export function selectEvents(
  payload: Buffer,
  format: StoredFormat,
  { isWanted, values }: Selection,
): Buffer[] | Shortfall {
  if (format === 1 && values === 'typed') return 'untyped';
  const pieces: Buffer[] = [];
  for (let at = 0; at < payload.length; ) {
    const start = at + runHeadBytes + payload.readUInt32LE(at);
    const label = payload.toString('utf8', at + runHeadBytes, start);
    at = start + payload.readUInt32LE(at + 4);
    const events = payload.subarray(start, at);
    const scope: Scope =
      format === 2 ? JSON.parse(label) : { tables: label === '' ? [] : label.split('\0') };
    if (!isInScope(scope, isWanted)) continue;
    if (events.length === 0 || (format === 1 && entersFilter(events, scope, isWanted)))
      return 'renamed';
    if (pieces.length > 0) pieces.push(comma);
    if (format === 1) pieces.push(withoutLineBreaks(events));
    else renderValues(events, values, pieces);
  }
  return pieces;
}

/**
 * Returns true if these events, stored in record format 1, rename a table whose old name the reader
 * does not follow. Such a reader has never received the table's rows.
 */
function entersFilter(
  events: Buffer,
  { tables: [, oldName] }: Scope,
  isWanted: TableFilter,
): boolean {
  if (oldName === undefined || isWanted(oldName)) return false;
  return events.toString('latin1', 0, alterOpening.length) === alterOpening;
}

/**
 * Returns a function that computes an event's label in record format 2. The label describes which
 * tables the event concerns, and is stored so that readers' table filters can be matched against
 * it. The function caches the last label, since consecutive events usually share it.
 */
function scopeLabels(): (event: FeedEvent) => string {
  let last: Scope | string | undefined;
  let label = '';
  return (event) => {
    const scope = 'table' in event ? (event.scope ?? event.table) : wholeDatabase;
    if (scope !== last)
      label = JSON.stringify(typeof scope === 'string' ? { tables: [scope] } : scope);
    last = scope;
    return label;
  };
}

class PayloadWriter {
  readonly #pieces: Buffer[] = [];
  #bytes = 0;
  #text = '';
  #run: { readonly label: string; readonly head: Buffer; readonly start: number } | undefined;

  /** The approximate size so far. */
  get size(): number {
    return this.#bytes + this.#text.length;
  }

  beginEvent(label: string): void {
    if (this.#run?.label === label) {
      this.#text += ',';
      return;
    }
    this.#endRun();
    const head = Buffer.from(' '.repeat(runHeadBytes) + label);
    head.writeUInt32LE(head.length - runHeadBytes, 0);
    this.#add(head);
    this.#run = { label, head, start: this.#bytes };
  }

  addEmptyRun(label: string): void {
    this.#endRun();
    this.beginEvent(label);
    this.#endRun();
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
    this.#run = undefined;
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

import type { Scope } from '../changes/change.ts';
import type { Wait } from '../changes/pages.ts';
import { STEP_WORK } from '../runtime/slices/time-slice.ts';
import { eventJson, type FeedEvent } from './change-json.ts';
import type { StoredFormat } from './record.ts';
import { isInScope, type TableFilter } from './table-filter.ts';
import { renderValues, type ValueFormat, withoutLineBreaks } from './value-marks.ts';

/*
 * The payload of a record is a sequence of runs, so that a filter by table parses no events. A run is:
 *
 *   uint32  size of the label
 *   uint32  size of the events
 *   the label, which says who gets the run
 *   the events as JSON, with commas between them
 *
 * In format 2 the label is a `Scope` as JSON, and values have marks: see value-marks.ts. A run without events stands for rows that were too
 * large to store, so its readers have to start over.
 *
 * In format 1 the label has the names of the table, with a NUL between them: a renamed table and a shadow table have two, and an event of the
 * whole database has none. Values have no marks, and there are no fallbacks.
 */

/** A transaction goes on in another line when a line has this size. A row is never split. */
export const lineBytes = 256 * 1024;

const runHeadBytes = 8;
/** Text leaves the heap at this length. */
const heldLength = 32 * 1024;
/** The work between two moments at which the search for changes may give way. */
const searchWork = 16 * STEP_WORK;

const comma = Buffer.from(',');
const alterOpening = '{"op":"alter"';
const wholeDatabase: Scope = { tables: [] };

/** A number: so much work was done, see `giveWay`. A promise: await it before the next step. */
export type Step = number | Promise<unknown>;

/** Which events a reader wants, and how it wants their values. */
export interface Selection {
  readonly isWanted: TableFilter;
  readonly values: ValueFormat;
}

/** Why a record cannot serve a reader. `untyped`: it has format 1. `renamed`: it lacks the rows of a table that enters the filter. */
export type Shortfall = 'untyped' | 'renamed';

/** Yields the payloads of all lines but the last, and returns that of the last one. */
export function* payloadsOf(
  events: Iterable<FeedEvent | Wait>,
  format: StoredFormat,
): Generator<Buffer | Step, Buffer> {
  let payload = new PayloadWriter();
  const labelOf = format === 1 ? namesOf : scopeLabels();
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
    const json = eventJson(event, format);
    for (const piece of typeof json === 'string' ? [json] : json) {
      payload.write(piece);
      yield STEP_WORK + piece.length;
    }
  }
  return payload.finish();
}

/** The JSON of the events that a reader wants, with commas between them, in pieces that mostly share the memory of the payload. */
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

/** Whether a run of format 1 renames a table that the reader did not follow. */
function entersFilter(
  events: Buffer,
  { tables: [, oldName] }: Scope,
  isWanted: TableFilter,
): boolean {
  if (oldName === undefined || isWanted(oldName)) return false;
  return events.toString('latin1', 0, alterOpening.length) === alterOpening;
}

/** The labels of format 2. Consecutive events mostly have the same one, so the last is remembered. */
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

/** The label of format 1. */
function namesOf(event: FeedEvent): string {
  if (!('table' in event)) return '';
  const oldName = 'type' in event ? event.oldName : undefined;
  if (oldName !== undefined) return `${event.table}\0${oldName}`;
  // A table may have the empty name.
  return (event.scope?.tables.join('\0') ?? event.table) || '\0';
}

class PayloadWriter {
  readonly #pieces: Buffer[] = [];
  #bytes = 0;
  #text = '';
  #run: { readonly label: string; readonly head: Buffer; readonly start: number } | undefined;

  /** About the bytes so far. */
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

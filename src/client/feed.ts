import { ClientError } from '../wire/client-error.ts';
import type { Change, Commit, CommitPart, RawText } from './commit.ts';
import { fromWire } from './conversions.ts';
import { type JsonValue, parseExactly, wireValueOf } from './json-values.ts';
import type { ChangesOptions } from './options.ts';
import { named } from './rows.ts';
import { connected, linesOf, type Source } from './subscription.ts';
import type { ColumnValue, Reading } from './values.ts';

/** The read timeout. A healthy server sends a line at least every two seconds. */
const silenceMs = 10_000;

/** A column value from the change feed, as parsed by `parseExactly`. */
export type FeedValue = JsonValue | { readonly textBase64: string };

type JsonRow = { readonly [column: string]: FeedValue };

/** A change as parsed by `parseExactly`. */
export type JsonChange = Omit<Change, 'addedColumns' | 'key' | 'new' | 'old' | 'rowid'> & {
  readonly [Member in (typeof rowMembers)[number]]?: JsonRow;
} & {
  readonly rowid?: JsonValue;
  readonly type?: string;
  readonly name?: string;
  readonly sql?: string;
};

const rowMembers = ['key', 'old', 'new', 'addedColumns'] as const;

/** One line of the feed. */
export interface FeedLine {
  readonly text: string;
  /**
   * Whether this line is the first one of a commit, which may span several lines. See
   * `CommitPart.isFirst`.
   */
  readonly isFirst: boolean;
  readonly warnings?: readonly string[];
  readonly cursor?: string;
  readonly time: string;
  readonly changes: readonly JsonChange[];
}

/**
 * Yields the lines of the feed as they arrive. If a server is lost mid-commit, the next server
 * resends that commit from the start.
 */
export async function* feedLines(
  source: Source,
  options: ChangesOptions,
): AsyncGenerator<FeedLine> {
  const { format, heartbeats, initial, onWarning = emitWarning, tables } = options;
  let cursor = options.after;
  const request = () => {
    const query = new URLSearchParams();
    if (cursor !== undefined) query.set('after', cursor);
    else if (initial !== undefined) query.set('initial', initial);
    if (format !== undefined) query.set('format', format);
    if (tables?.length === 0) throw new ClientError('misuse', 'the option `tables` names no table');
    for (const table of tables ?? []) query.append('tables', table);
    return { path: `changes?${query}` };
  };
  const warned = new Set<string>();
  let isFirst = true;
  for await (const text of linesOf(source, { request, silenceMs })) {
    if (text === connected) {
      isFirst = true;
      continue;
    }
    const line: FeedLine = {
      ...(parseExactly(text) as Omit<FeedLine, 'isFirst' | 'text'>),
      isFirst,
      text,
    };
    for (const warning of line.warnings ?? []) {
      if (!warned.has(warning)) onWarning(warning);
      warned.add(warning);
    }
    const isInitial = cursor === undefined && initial !== undefined;
    const isLast = line.cursor !== undefined;
    cursor = line.cursor ?? cursor;
    if (line.changes.length === 0 && !(isLast && (!isFirst || isInitial || heartbeats === true)))
      continue;
    isFirst = isLast;
    yield line;
  }
}

/** Yields commit parts, with values converted as `query` would convert them. */
export async function* partsOf(
  source: Source,
  options: ChangesOptions,
  reading: Reading,
): AsyncGenerator<CommitPart> {
  for await (const { changes, cursor, isFirst, time } of feedLines(source, options)) {
    yield { isFirst, cursor, time, changes: changes.map((json) => changeOf(json, reading)) };
  }
}

/** Assembles the parts into complete commits. */
export async function* commitsOf(
  source: Source,
  options: ChangesOptions,
  reading: Reading,
): AsyncGenerator<Commit> {
  let parts: (readonly Change[])[] = [];
  for await (const { changes, cursor, isFirst, time } of partsOf(source, options, reading)) {
    if (isFirst) parts = [];
    parts.push(changes);
    if (cursor !== undefined) yield { cursor, time, changes: parts.splice(0).flat() };
  }
}

function emitWarning(message: string): void {
  process.emitWarning(message, 'DqlitedWarning');
}

function columnValueOf(json: FeedValue, reading: Reading): ColumnValue | RawText {
  if (typeof json === 'object' && json !== null && 'textBase64' in json) {
    return { textBytes: Buffer.from(json.textBase64, 'base64') };
  }
  return fromWire(wireValueOf(json), reading);
}

function changeOf(json: JsonChange, reading: Reading): Change {
  // A value may be a `RawText`, which needs a cast. `ColumnValue` deliberately omits that type, so
  // that programs that don't use `format: 'typed'` need not check for it.
  const read = (value: FeedValue) => columnValueOf(value, reading) as ColumnValue;
  const change: Record<string, unknown> = { ...json };
  for (const member of rowMembers) {
    const row = json[member];
    if (row !== undefined) change[member] = named(Object.keys(row), Object.values(row).map(read));
  }
  if (json.rowid !== undefined) change.rowid = read(json.rowid);
  return change as unknown as Change;
}

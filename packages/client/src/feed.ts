import type { Change, Commit } from './commit.ts';
import { fromWire } from './conversions.ts';
import { ClientError } from './errors.ts';
import { type JsonValue, parseExactly, wireValueOf } from './json-values.ts';
import type { ChangesOptions } from './options.ts';
import { named } from './rows.ts';
import { connected, linesOf, type Source } from './subscription.ts';
import type { Reading } from './values.ts';

/** A server sends a line at least every two seconds. */
const SILENCE_MS = 10_000;

type JsonRow = { readonly [column: string]: JsonValue };

/** A change after `parseExactly`. */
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
  readonly cursor?: string;
  readonly time: string;
  readonly changes: readonly JsonChange[];
}

/** The lines of each commit, when its last one has come. A commit that a lost server has begun comes again from the next one. */
export async function* commitLines(
  source: Source,
  { after, heartbeats, initial, tables }: ChangesOptions,
): AsyncGenerator<readonly FeedLine[]> {
  let cursor = after;
  const request = () => {
    const query = new URLSearchParams();
    if (cursor !== undefined) query.set('after', cursor);
    else if (initial !== undefined) query.set('initial', initial);
    if (tables?.length === 0) throw new ClientError('misuse', 'the option `tables` names no table');
    for (const table of tables ?? []) query.append('tables', table);
    return { path: `changes?${query}` };
  };
  let lines: FeedLine[] = [];
  for await (const text of linesOf(source, { request, silenceMs: SILENCE_MS })) {
    if (text === connected) {
      lines = [];
      continue;
    }
    const line = { ...(parseExactly(text) as Omit<FeedLine, 'text'>), text };
    if (line.changes.length > 0 || line.cursor !== undefined) lines.push(line);
    if (line.cursor === undefined) continue;
    const isInitial = cursor === undefined && initial !== undefined;
    const whole = lines;
    lines = [];
    cursor = line.cursor;
    if (heartbeats === true || isInitial || whole.some(({ changes }) => changes.length > 0))
      yield whole;
  }
}

/** The commits of the feed, with the values that `query` would return. */
export async function* commitsOf(
  source: Source,
  options: ChangesOptions,
  reading: Reading,
): AsyncGenerator<Commit> {
  for await (const lines of commitLines(source, options)) {
    const { cursor = '', time } = lines.at(-1) as FeedLine;
    const changes = lines.flatMap((line) => line.changes.map((json) => changeOf(json, reading)));
    yield { cursor, time, changes };
  }
}

function changeOf(json: JsonChange, reading: Reading): Change {
  const read = (value: JsonValue) => fromWire(wireValueOf(value), reading);
  const change: Record<string, unknown> = { ...json };
  for (const member of rowMembers) {
    const row = json[member];
    if (row !== undefined) change[member] = named(Object.keys(row), Object.values(row).map(read));
  }
  if (json.rowid !== undefined) change.rowid = read(json.rowid);
  return change as unknown as Change;
}

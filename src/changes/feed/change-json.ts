import { escapedBreaks, jsonText } from '../../base/json.ts';
import { jsonOf, jsonString } from '../../formats/cells.ts';
import { enclosed, joined, pieceLength, type Text } from '../../formats/long-text.ts';
import {
  type Change,
  type OmittedRows,
  RawText,
  type RowChange,
  type SchemaChange,
  type SqlValue,
} from '../diff/change.ts';
import { blobMark, rawTextMark } from './value-marks.ts';

/** The final event in a database's feed. */
export interface DatabaseDrop {
  readonly op: 'drop';
  readonly type: 'database';
  readonly name: string;
}

/** One element of `changes` in a line of the feed. */
export type FeedEvent = Change | DatabaseDrop;

/** Serializes an event. A record stores it with marked values (see value-marks.ts). */
export function eventJson(
  event: Exclude<FeedEvent, OmittedRows>,
  values: 'plain' | 'marked',
): Text {
  const valueJson = values === 'plain' ? plainJson : markedJson;
  if (!('type' in event)) return rowJson(event, valueJson);
  return event.type === 'database'
    ? escapedBreaks(JSON.stringify(event))
    : schemaJson(event, valueJson);
}

type ValueJson = (value: SqlValue) => Text;

function rowJson(change: RowChange, valueJson: ValueJson): Text {
  const { columns, key, keyColumns, op, rowid, table } = change;
  const opening = `{"table":${shortJson(table) ?? jsonText(table)},"op":"${op}","key":`;
  const members = [objectJson(opening, keyColumns, key, valueJson)];
  if (rowid !== undefined) members.push(`"rowid":${rowid}`);
  if (change.old !== undefined) members.push(objectJson('"old":', columns, change.old, valueJson));
  if (change.new !== undefined) members.push(objectJson('"new":', columns, change.new, valueJson));
  return enclosed('', joined(members, ','), '}');
}

function schemaJson(change: SchemaChange, valueJson: ValueJson): Text {
  const { op, type, name, table, sql, shadowOf, statements } = change;
  const { oldName, renamedColumns, addedColumns, droppedColumns } = change;
  const plain = { op, type, name, table, sql, shadowOf, oldName, droppedColumns, statements };
  const members: Text[] = [escapedBreaks(JSON.stringify(plain)).slice(0, -1)];
  for (const [member, pairs] of Object.entries({ renamedColumns, addedColumns })) {
    if (pairs === undefined) continue;
    const [names, values] = [pairs.map((pair) => pair[0]), pairs.map((pair) => pair[1])];
    members.push(objectJson(`"${member}":`, names, values, valueJson));
  }
  return enclosed('', joined(members, ','), '}');
}

/**
 * Caches the column names as JSON keys, including the colon. All rows of a table share one array of
 * names.
 */
const labelsByNames = new WeakMap<readonly string[], readonly string[]>();

function objectJson(
  opening: string,
  names: readonly string[],
  values: readonly SqlValue[],
  valueJson: ValueJson,
): Text {
  let labels = labelsByNames.get(names);
  if (labels === undefined) {
    labels = names.map((name) => `${jsonText(name)}:`);
    labelsByNames.set(names, labels);
  }
  let text = `${opening}{`;
  for (const [at, label] of labels.entries()) {
    const value = valueJson(values[at] ?? null);
    if (typeof value !== 'string') return longObjectJson(opening, labels, values, valueJson);
    text += at === 0 ? label + value : `,${label}${value}`;
  }
  return `${text}}`;
}

function longObjectJson(
  opening: string,
  labels: readonly string[],
  values: readonly SqlValue[],
  valueJson: ValueJson,
): Text {
  const members = labels.map((label, at) => enclosed(label, valueJson(values[at] ?? null), ''));
  return enclosed(`${opening}{`, joined(members, ','), '}');
}

function markedJson(value: SqlValue): Text {
  if (typeof value !== 'object' || value === null) return plainJson(value);
  if (value instanceof RawText) return enclosed(rawTextMark, plainJson(value.bytes), '');
  return enclosed(blobMark, plainJson(value), '');
}

/** Serializes a value as in the JSON responses to SQL queries. */
function plainJson(value: SqlValue): Text {
  if (value === null || typeof value === 'bigint') return String(value);
  if (typeof value === 'string') return shortJson(value) ?? jsonString(value);
  if (value instanceof RawText) return jsonString(value.toString());
  return jsonOf(typeof value === 'number' ? { type: 'float', value } : { type: 'blob', value });
}

/**
 * A fast path that skips escaping for short strings of printable ASCII without quotes or
 * backslashes. Most strings qualify, and every server serializes every value.
 */
function shortJson(text: string): string | undefined {
  return text.length <= pieceLength && /^[ !#-[\]-~]*$/.test(text) ? `"${text}"` : undefined;
}

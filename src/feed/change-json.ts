import { jsonText } from '../base/json.ts';
import type { Change, RowChange, SchemaChange, SqlValue } from '../changes/change.ts';
import { jsonOf, jsonString } from '../formats/cells.ts';
import { enclosed, joined, PIECE_LENGTH, type Text } from '../formats/long-text.ts';

/** The last event of a database. */
export interface DatabaseDrop {
  readonly op: 'drop';
  readonly type: 'database';
  readonly name: string;
}

/** One element of `changes` in a line of the feed. */
export type FeedEvent = Change | DatabaseDrop;

/** An event as readers get it. Values are written as in the answers to SQL. */
export function eventJson(event: FeedEvent): Text {
  if (!('type' in event)) return rowJson(event);
  return event.type === 'database' ? JSON.stringify(event) : schemaJson(event);
}

function rowJson(change: RowChange): Text {
  const { columns, key, keyColumns, op, rowid, table } = change;
  const members = [
    objectJson(
      `{"table":${shortJson(table) ?? jsonText(table)},"op":"${op}","key":`,
      keyColumns,
      key,
    ),
  ];
  if (rowid !== undefined) members.push(`"rowid":${rowid}`);
  if (change.old !== undefined) members.push(objectJson('"old":', columns, change.old));
  if (change.new !== undefined) members.push(objectJson('"new":', columns, change.new));
  return enclosed('', joined(members, ','), '}');
}

function schemaJson(change: SchemaChange): Text {
  const { addedColumns, droppedColumns, name, oldName, op, renamedColumns, sql, table, type } =
    change;
  const plain = JSON.stringify({ op, type, name, table, sql, oldName, droppedColumns });
  const members: Text[] = [plain.slice(0, -1)];
  for (const [member, pairs] of Object.entries({ renamedColumns, addedColumns })) {
    if (pairs === undefined) continue;
    const [names, values] = [pairs.map((pair) => pair[0]), pairs.map((pair) => pair[1])];
    members.push(objectJson(`"${member}":`, names, values));
  }
  return enclosed('', joined(members, ','), '}');
}

/** The names of columns as JSON, each with its colon. All rows of a table share the array of names. */
const labelsByNames = new WeakMap<readonly string[], readonly string[]>();

function objectJson(opening: string, names: readonly string[], values: readonly SqlValue[]): Text {
  let labels = labelsByNames.get(names);
  if (labels === undefined) {
    labels = names.map((name) => `${jsonText(name)}:`);
    labelsByNames.set(names, labels);
  }
  let text = `${opening}{`;
  for (const [at, label] of labels.entries()) {
    const value = valueJson(values[at] ?? null);
    if (typeof value !== 'string') return longObjectJson(opening, labels, values);
    text += at === 0 ? label + value : `,${label}${value}`;
  }
  return `${text}}`;
}

function longObjectJson(
  opening: string,
  labels: readonly string[],
  values: readonly SqlValue[],
): Text {
  const members = labels.map((label, at) => enclosed(label, valueJson(values[at] ?? null), ''));
  return enclosed(`${opening}{`, joined(members, ','), '}');
}

function valueJson(value: SqlValue): Text {
  if (value === null || typeof value === 'bigint') return String(value);
  if (typeof value === 'string') return shortJson(value) ?? jsonString(value);
  return jsonOf(typeof value === 'number' ? { type: 'float', value } : { type: 'blob', value });
}

/** Most texts are short, and printable ASCII without quotes and backslashes. Every server writes every value, so these skip the escaping. */
function shortJson(text: string): string | undefined {
  return text.length <= PIECE_LENGTH && /^[ !#-[\]-~]*$/.test(text) ? `"${text}"` : undefined;
}

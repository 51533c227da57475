import { affinityOf } from './default-value.ts';
import type { SchemaEntry } from './schema.ts';
import {
  type ColumnText,
  declaredColumn,
  mentions,
  type Reference,
  TableText,
} from './table-text.ts';
import { behind, foldedName, type Token } from './tokens.ts';

/*
 * Pages do not say which statements have changed a table. This file looks for ALTER TABLE statements that turn the old CREATE TABLE into
 * exactly the new one, and that succeed on the old rows.
 */

/** The renaming of a column. */
export interface ColumnRename {
  readonly oldName: string;
  readonly name: string;
  /** The new name as the statement writes it. SQLite copies this spelling into the schema. */
  readonly spelling: string;
}

/** A name in a REFERENCES clause, with its spelling in the old and in the new version. */
export interface ReferenceChange extends Reference {
  readonly oldSpelling: string;
  readonly spelling: string;
}

/** How ALTER TABLE turns one version of a table into another. A table that stays as it is has no statements. */
export interface Alteration {
  readonly before: SchemaEntry;
  readonly after: SchemaEntry;
  readonly renamedColumns: readonly ColumnRename[];
  readonly droppedColumns: readonly string[];
  /** SQLite checks an added column against the existing rows, so the statements are only known to succeed if no row has changed. */
  readonly checksRows: boolean;
  readonly statements: readonly string[];
  /** The statements do not explain these: they change when the parent table is altered. */
  readonly references: readonly ReferenceChange[];
}

interface ColumnMatch {
  readonly renamed: readonly ColumnRename[];
  readonly dropped: readonly ColumnText[];
  readonly added: readonly ColumnText[];
}

/** Returns undefined if no sequence of ALTER TABLE statements is known to lead from `before` to `after`. */
export function alterationOf(before: SchemaEntry, after: SchemaEntry): Alteration | undefined {
  const [old, now] = [new TableText(before.sql), new TableText(after.sql)];
  const match = matchByName(old, now) ?? matchByPosition(old, now);
  if (match === undefined || !match.added.every(canBeAdded)) return undefined;
  const { added, dropped, renamed } = match;
  const droppedColumns = dropped.map(({ name }) => name);
  if (!dropped.every((column) => canBeDropped(column, droppedColumns))) return undefined;
  const reduced = dropped.reduceRight(
    (text, one) => text.withoutColumn(old.columns.indexOf(one)),
    old,
  );
  const unextended = now.beforeAdding(reduced.columns.length);
  const names = { before, after, renamedColumns: renamed };
  const references = unextended && referencesIfRenamed(reduced, unextended, names);
  if (references === undefined) return undefined;
  for (const reference of now.references) {
    if (
      !added.some(({ start, end }) => start < reference.token.start && reference.token.start < end)
    )
      continue;
    const spelling = now.spellingOf(reference.token);
    references.push({ ...reference, oldSpelling: spelling, spelling });
  }
  const [alterOld, alterNew] = [before, after].map(({ name }) => `ALTER TABLE ${quoted(name)}`);
  const statements = [
    ...renamed.map((one) => `${alterOld} RENAME COLUMN ${quoted(one.oldName)} TO ${one.spelling}`),
    ...droppedColumns.toReversed().map((name) => `${alterOld} DROP COLUMN ${quoted(name)}`),
    ...(before.name === after.name ? [] : [`${alterOld} RENAME TO ${quoted(after.name)}`]),
    ...added.map(({ start, end }) => `${alterNew} ADD COLUMN ${now.sql.slice(start, end)}`),
  ];
  const checksRows = added.some(({ tokens }) => has(tokens, 'CHECK') || has(tokens, 'AS'));
  return { ...names, droppedColumns, checksRows, statements, references };
}

type Names = Pick<Alteration, 'after' | 'before' | 'renamedColumns'>;

/** How SQLite writes a token that names the table, or one of its columns, after the alteration. Undefined if it leaves the token alone. */
export function newSpellingOf(token: Token, isColumn: boolean, names: Names): string | undefined {
  const { after, before, renamedColumns } = names;
  const isNamed = (name: string): boolean => foldedName(name) === foldedName(token.text);
  if (!isColumn) {
    return before.name !== after.name && isNamed(before.name) ? quoted(after.name) : undefined;
  }
  const rename = renamedColumns.find(({ oldName }) => isNamed(oldName));
  return rename && (token.kind === 'word' ? rename.spelling : quoted(rename.name));
}

/** Columns were either dropped or added. With both, the pages cannot tell a new column from a renamed one. */
function matchByName(old: TableText, now: TableText): ColumnMatch | undefined {
  const names = new Set(now.columns.map(({ name }) => name));
  const kept = old.columns.filter(({ name }) => names.has(name));
  const dropped = old.columns.filter(({ name }) => !names.has(name));
  const added = now.columns.slice(kept.length);
  const isInOrder = kept.every(({ name }, at) => name === now.columns[at]?.name);
  if (!isInOrder || (dropped.length > 0 && added.length > 0)) return undefined;
  return { renamed: [], dropped, added };
}

/** Columns were renamed in place, and perhaps added. No column may take the name of another, so the order of the renamings does not matter. */
function matchByPosition(old: TableText, now: TableText): ColumnMatch | undefined {
  const oldNames = old.columns.map(({ name }) => foldedName(name));
  const renamed: ColumnRename[] = [];
  for (const [at, { name: oldName }] of old.columns.entries()) {
    const name = now.columns[at]?.name;
    if (name === undefined || ![-1, at].includes(oldNames.indexOf(foldedName(name))))
      return undefined;
    if (name === oldName) continue;
    const isBare = now.tokens.some(
      ({ kind, text }, index) =>
        kind === 'word' && text === name && old.tokens[index]?.text !== name,
    );
    renamed.push({ oldName, name, spelling: isBare ? name : quoted(name) });
  }
  return { renamed, dropped: [], added: now.columns.slice(old.columns.length) };
}

/** Returns the references of both statements if, apart from those, they differ only by the renamings. */
function referencesIfRenamed(
  old: TableText,
  now: TableText,
  names: Names,
): ReferenceChange[] | undefined {
  const count = old.tokens.length;
  if (count !== now.tokens.length || old.gapBefore(count) !== now.gapBefore(count))
    return undefined;
  const references = new Map(old.references.map((one) => [one.token, one]));
  const changes: ReferenceChange[] = [];
  for (const [at, token] of old.tokens.entries()) {
    const newToken = now.tokens[at];
    if (newToken === undefined || old.gapBefore(at) !== now.gapBefore(at)) return undefined;
    if (token.inner !== undefined && newToken.inner !== undefined) continue;
    const [oldSpelling, spelling] = [old.spellingOf(token), now.spellingOf(newToken)];
    const reference = references.get(token);
    // The third token of CREATE TABLE is the name, which a renaming always quotes.
    const isTableName = at === 2;
    const spellings = isTableName
      ? [newSpellingOf(token, false, names) ?? oldSpelling]
      : [oldSpelling, newSpellingOf(token, true, names), newSpellingOf(token, false, names)];
    if (reference !== undefined) changes.push({ ...reference, oldSpelling, spelling });
    else if (!spellings.includes(spelling)) return undefined;
  }
  return changes;
}

function canBeDropped({ tokens }: ColumnText, dropped: readonly string[]): boolean {
  const others = dropped.filter((name) => name !== tokens[0]?.text);
  return !has(tokens, 'PRIMARY') && !has(tokens, 'UNIQUE') && !mentions(tokens.slice(1), others);
}

/** SQLite allows more for a table without rows, but a copy may still have rows that the same commit deletes. */
function canBeAdded({ tokens }: ColumnText): boolean {
  const { constraints, type } = declaredColumn(tokens);
  if (['PRIMARY', 'UNIQUE', 'STORED'].some((word) => has(constraints, word))) return false;
  // In a foreign key, SET DEFAULT is an action.
  const own = constraints.filter((_, at) => constraints[at - 1]?.word !== 'SET');
  const value = behind(own, 'DEFAULT');
  const isRequired = own.some(({ word }, at) => word === 'NOT' && own[at + 1]?.word === 'NULL');
  if (value.length === 0) return !isRequired || has(own, 'AS');
  const literal = value[0]?.inner ?? value.slice(0, value[0]?.word === '-' ? 2 : 1);
  if (literal.length === 1 && literal[0]?.word === 'NULL') return !isRequired;
  return isPortableLiteral(literal, ['text', 'blob'].includes(affinityOf(type)));
}

/** Existing rows read an added column from its default. Releases of SQLite disagree on the value of all but the plain literals. */
function isPortableLiteral(tokens: readonly Token[], keepsSpelling: boolean): boolean {
  const [first, ...rest] =
    tokens[0]?.word === '-' && tokens[1]?.kind === 'number' ? tokens.slice(1) : tokens;
  if (first === undefined || rest.length > 0) return false;
  if (first.kind === 'string' || first.kind === 'blob') return true;
  if (/^(0|[1-9]\d{0,17})$/.test(first.text)) return first.kind === 'number';
  if (keepsSpelling) return false;
  return first.kind === 'number'
    ? /^\d{0,9}\.\d{0,6}$/.test(first.text)
    : /^(TRUE|FALSE)$/.test(first.word);
}

function has(tokens: readonly Token[], keyword: string): boolean {
  return tokens.some(({ word }) => word === keyword);
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

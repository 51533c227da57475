import { affinityOf } from '../../base/affinity.ts';
import { foldedName, quotedName } from '../../base/sql-names.ts';
import { type Token, tokensAfter } from '../../base/sql-tokens.ts';
import {
  type ColumnText,
  declaredColumn,
  mentions,
  type Reference,
  TableText,
} from '../../base/table-text.ts';
import type { SchemaEntry } from './schema.ts';

/*
 * The pages do not record which statements altered a table, so this file infers them. The inferred
 * ALTER TABLE statements must turn the old CREATE TABLE text into exactly the new one, and must
 * succeed on the old rows.
 */

export interface ColumnRename {
  readonly oldName: string;
  readonly name: string;
  /** The new name as spelled in the statement. SQLite copies this spelling into the schema. */
  readonly spelling: string;
}

/** A name in a REFERENCES clause, with its old and new spellings. */
export interface ReferenceChange extends Reference {
  readonly oldSpelling: string;
  readonly spelling: string;
}

/**
 * The difference between two versions of a table, expressed as the ALTER TABLE statements that turn
 * the old version into the new one. `statements` is empty if the table is unchanged.
 */
export interface Alteration {
  readonly before: SchemaEntry;
  readonly after: SchemaEntry;
  readonly renamedColumns: readonly ColumnRename[];
  readonly droppedColumns: readonly string[];
  /**
   * Whether SQLite validates an added column against the existing rows. If so, the statements are
   * guaranteed to succeed on a downstream copy only if the commit changed none of the table's rows.
   */
  readonly checksRows: boolean;
  readonly statements: readonly string[];
  /**
   * The table and column names that this table's foreign keys refer to. `statements` does not cover
   * changes to these names, because SQLite rewrites them automatically when the parent table is
   * altered.
   */
  readonly references: readonly ReferenceChange[];
}

interface ColumnMatch {
  readonly renamed: readonly ColumnRename[];
  readonly dropped: readonly ColumnText[];
  readonly added: readonly ColumnText[];
}

/**
 * Infers the ALTER TABLE statements that lead from `before` to `after`. Returns undefined if it
 * finds none.
 */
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
  const [alterOld, alterNew] = [before, after].map(({ name }) => `ALTER TABLE ${quotedName(name)}`);
  const statements = [
    ...renamed.map(
      (one) => `${alterOld} RENAME COLUMN ${quotedName(one.oldName)} TO ${one.spelling}`,
    ),
    ...droppedColumns.toReversed().map((name) => `${alterOld} DROP COLUMN ${quotedName(name)}`),
    ...(before.name === after.name ? [] : [`${alterOld} RENAME TO ${quotedName(after.name)}`]),
    ...added.map(({ start, end }) => `${alterNew} ADD COLUMN ${now.sql.slice(start, end)}`),
  ];
  // SQLite checks the existing rows when the added column has a CHECK constraint or is generated
  // (AS). It also does so for any column added to a STRICT table, to verify the types of all
  // values, including defaults.
  const checksRows = added.some(
    ({ tokens }) => now.isStrict || has(tokens, 'CHECK') || has(tokens, 'AS'),
  );
  return { ...names, droppedColumns, checksRows, statements, references };
}

type Names = Pick<Alteration, 'after' | 'before' | 'renamedColumns'>;

/**
 * Returns the new spelling that ALTER TABLE gives to a token that names the table or one of its
 * columns. Returns undefined if the alteration leaves the token unchanged.
 */
export function newSpellingOf(token: Token, isColumn: boolean, names: Names): string | undefined {
  const { after, before, renamedColumns } = names;
  const isNamed = (name: string): boolean => foldedName(name) === foldedName(token.text);
  if (!isColumn) {
    return before.name !== after.name && isNamed(before.name) ? quotedName(after.name) : undefined;
  }
  const rename = renamedColumns.find(({ oldName }) => isNamed(oldName));
  return rename && (token.kind === 'word' ? rename.spelling : quotedName(rename.name));
}

/**
 * Matches old and new columns by name. Columns may have been dropped or added, but not both,
 * because a drop plus an addition is indistinguishable from a rename.
 */
function matchByName(old: TableText, now: TableText): ColumnMatch | undefined {
  const names = new Set(now.columns.map(({ name }) => name));
  const kept = old.columns.filter(({ name }) => names.has(name));
  const dropped = old.columns.filter(({ name }) => !names.has(name));
  const added = now.columns.slice(kept.length);
  const isInOrder = kept.every(({ name }, at) => name === now.columns[at]?.name);
  if (!isInOrder || (dropped.length > 0 && added.length > 0)) return undefined;
  return { renamed: [], dropped, added };
}

/**
 * Matches old and new columns by position, allowing renames and additions. No column may be renamed
 * to the old name of another, which ensures that the renames can be applied in any order.
 */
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
    renamed.push({ oldName, name, spelling: isBare ? name : quotedName(name) });
  }
  return { renamed, dropped: [], added: now.columns.slice(old.columns.length) };
}

/**
 * Checks that the old and new CREATE TABLE statements differ only in the renamed identifiers and in
 * their REFERENCES clauses. Returns the references if so, and undefined otherwise.
 */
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
    // In `CREATE TABLE name`, the table name is the token at index 2. SQLite always quotes it when
    // it renames the table.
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

/**
 * Returns true if ADD COLUMN would accept this column on a non-empty table. SQLite is more lenient
 * with empty tables, but we cannot rely on that. A downstream copy of the database applies the
 * ALTER TABLE before the commit's deletes, so its table may still have rows even if the original
 * was empty.
 */
function canBeAdded({ tokens }: ColumnText): boolean {
  const { constraints, type } = declaredColumn(tokens);
  if (['PRIMARY', 'UNIQUE', 'STORED'].some((word) => has(constraints, word))) return false;
  // Skip the word after SET, so that the foreign key actions SET DEFAULT and SET NULL are not
  // mistaken for column constraints.
  const own = constraints.filter((_, at) => constraints[at - 1]?.word !== 'SET');
  const value = tokensAfter(own, 'DEFAULT');
  const isRequired = own.some(({ word }, at) => word === 'NOT' && own[at + 1]?.word === 'NULL');
  if (value.length === 0) return !isRequired || has(own, 'AS');
  const literal = value[0]?.inner ?? value.slice(0, value[0]?.word === '-' ? 2 : 1);
  if (literal.length === 1 && literal[0]?.word === 'NULL') return !isRequired;
  return isPortableLiteral(literal, ['text', 'blob'].includes(affinityOf(type)));
}

/**
 * Returns true if all SQLite releases evaluate this default to the same value, which holds only for
 * plain literals. It matters because existing rows take an added column's value from its default.
 */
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

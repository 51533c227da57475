import { foldedName, type Token } from '../../base/sql-tokens.ts';
import { declaredColumn, mentions, TableText } from '../../base/table-text.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';
import { quotedName } from '../../formats/sql-names.ts';
import { recordFinding, type StagedTable } from '../staged-table.ts';
import type { TableReversal } from '../table-reversal.ts';
import type { TableShape } from '../table-shape.ts';
import type { Upload } from '../upload.ts';
import type { Row } from '../version-diff.ts';
import { inputsOf } from './index-ties.ts';
import type { IndexTrigger } from './index-trigger.ts';

/** A table whose updates an undo reverts, and whose triggers pass updates on to an index. */
export interface EditedTable {
  readonly rows: TableReversal;
  readonly table: SchemaEntry;
  readonly triggers: readonly IndexTrigger[];
  /** The columns that the triggers may read. */
  readonly inputs: TableShape['columns'];
}

/** Returns undefined if no later edit of a reverted row can matter to these triggers. */
export function editedTable(
  rows: TableReversal,
  all: readonly IndexTrigger[],
  schema: readonly SchemaEntry[],
): EditedTable | undefined {
  const name = foldedName(rows.shape.name);
  const table = schema.find((one) => one.hasRows && foldedName(one.name) === name);
  const triggers = all.filter((one) => one.event === 'UPDATE' && foldedName(one.table) === name);
  if (table === undefined || rows.counts.update === 0 || triggers.length === 0) return undefined;
  const generated = new TableText(table.sql).columns.flatMap(({ tokens }) => clause('AS', tokens));
  const read = [...inputsOf(triggers, schema), ...generated];
  const inputs = rows.shape.columns.filter((one) => !one.isKey && mentions(read, [one.name]));
  return inputs.length === 0 ? undefined : { rows, table, triggers, inputs };
}

/**
 * The SQL that gives an index with its own text the later edits of the rows that an undo reverts. Such
 * an index is reversed like a table, which is right only for rows that are as the commit left them. So
 * the triggers take the edits back before the undo writes, and make them again afterwards.
 *
 * The triggers run on a stand-in for the table, so the real rows and their constraints are not involved.
 *
 *   left      for each updated row, the values that the commit left in the inputs: a0…
 *   edits     those whose live values differ, with these values too: b0…
 *   stand-in  a copy of the edited rows, with the triggers
 */
export class LaterEdits {
  readonly upload: Upload;
  readonly #edited: EditedTable;
  readonly #staged: StagedTable;
  readonly #edits: string;
  readonly #standIn: string;

  /** @param suffix tells the temporary tables of different instances apart */
  constructor(edited: EditedTable, staged: StagedTable, suffix: string) {
    const { inputs, rows } = edited;
    this.#edited = edited;
    this.#staged = staged;
    this.#edits = `temp.dqlited_undo_edits_${suffix}`;
    this.#standIn = `dqlited_undo_stand_in_${suffix}`;
    this.upload = {
      table: `temp.dqlited_undo_left_${suffix}`,
      columns: inputs.map((_, at) => `a${at}`),
      *rows(): Generator<Row> {
        for (const { id, new: values, op } of rows.changes()) {
          if (op !== 'update') continue;
          yield [BigInt(rows.firstId + id), ...inputs.map(({ at }) => values?.[at] ?? null)];
        }
      },
    };
  }

  get temporaries(): string[] {
    return [this.upload.table, this.#edits, `temp.${this.#standIn}`];
  }

  /** Finds the edited rows. It must follow the search for conflicts. */
  find(): string[] {
    const { inputs, rows, table, triggers } = this.#edited;
    const left = this.upload.table;
    const live = inputs.map(({ name }) => `+t.${quotedName(name)}`);
    const values = inputs.map((_, at) => `a${at}, b${at}`);
    const hasTriggers = `SELECT count(*) FROM temp.sqlite_master WHERE type = 'trigger' AND tbl_name = '${this.#standIn}'`;
    return [
      `CREATE TABLE ${this.#edits} (id INTEGER PRIMARY KEY, ${values.join(', ')})`,
      `CREATE TABLE temp.${this.#standIn} (dqlited_change, ${columnsOf(table).join(', ')})`,
      ...triggers.map(
        (one, at) =>
          `CREATE TEMP TRIGGER ${this.#standIn}_${at + 1} ${one.movedTo(this.#standIn, this.#fires(one))}`,
      ),
      complete(
        `(SELECT count(*) FROM ${left}) = ${rows.counts.update} AND (${hasTriggers}) = ${triggers.length}`,
      ),
      `INSERT INTO ${this.#edits} SELECT s.id, ${live.map((one, at) => `a${at}, ${one}`).join(', ')}
  FROM ${this.#staged.liveRows(left)} AND 0 IN (${live.map((one, at) => `l.a${at} IS ${one}`).join(', ')})`,
      complete(`changes() = (SELECT count(*) FROM ${this.#edits})`),
      this.#copy(false),
    ];
  }

  /** Drops the edits, so that the later steps leave the index alone. */
  discardIf(condition: string): string {
    return `DELETE FROM ${this.#edits} WHERE ${condition}`;
  }

  /**
   * Sets the inputs to the values that the commit left (a), or to the live ones (b). OR REPLACE keeps a
   * trigger that adds an existing document from failing.
   */
  moveTo(version: 'a' | 'b'): string {
    const values = this.#edited.inputs.map(
      ({ name }, at) =>
        `${quotedName(name)} = iif(e.a${at} IS e.b${at}, r.${quotedName(name)}, e.${version}${at})`,
    );
    return `UPDATE OR REPLACE temp.${this.#standIn} AS r SET ${values.join(', ')}
  FROM ${this.#edits} e WHERE e.id = r.dqlited_change`;
  }

  takeBack(): string[] {
    return [this.moveTo('a'), this.#hasMovedTo('a')];
  }

  /** It must follow the undo's writes. */
  repeat(): string[] {
    const clear = `DELETE FROM temp.${this.#standIn}`;
    return [clear, this.#copy(true), this.moveTo('b'), this.#hasMovedTo('b')];
  }

  /** The condition that an UPDATE of only the changed columns would fire the trigger. */
  #fires({ firingColumns }: IndexTrigger): string {
    if (firingColumns.length === 0) return '1';
    const changes = this.#edited.inputs
      .filter(({ name }) => mentions(firingColumns, [name]))
      .map(({ name }) => `old.${quotedName(name)} IS NOT new.${quotedName(name)} COLLATE BINARY`);
    return `1 IN (${changes.join(', ')})`;
  }

  #hasMovedTo(version: 'a' | 'b'): string {
    const same = this.#edited.inputs.map(
      ({ name }, at) => `e.a${at} IS e.b${at} OR e.${version}${at} IS r.${quotedName(name)}`,
    );
    return complete(`(SELECT count(*) FROM ${this.#staged.liveRows(this.#edits)}) <= count(*)
  FROM temp.${this.#standIn} r CROSS JOIN ${this.#edits} e ON e.id = r.dqlited_change WHERE 0 NOT IN (${same.join(', ')})`);
  }

  /** Fills the stand-in from the live rows, with or without their edits. */
  #copy(omitsEdits: boolean): string {
    const { inputs, rows, table } = this.#edited;
    const pairs = rows.shape.columns.map((column) => {
      const [name, at] = [quotedName(column.name), inputs.indexOf(column)];
      const earlier = `iif(l.a${at} IS l.b${at}, t.${name}, l.a${at})`;
      return [name, omitsEdits && at >= 0 ? earlier : `t.${name}`];
    });
    const [rowid] = new TableText(table.sql).hasRowids ? table.definition.rowidNames : [];
    if (rowid !== undefined) pairs.push([rowid, `t.${rowid}`]);
    return `INSERT INTO temp.${this.#standIn} (dqlited_change, ${pairs.map(([name]) => name).join(', ')})
  SELECT s.id, ${pairs.map(([, value]) => value).join(', ')} FROM ${this.#staged.liveRows(this.#edits)}`;
  }
}

function complete(condition: string): string {
  return `${recordFinding} (complete) SELECT ${condition}`;
}

/** Returns the definitions of a table's columns, without their constraints. */
function columnsOf({ sql }: SchemaEntry): string[] {
  const text = new TableText(sql);
  return text.columns.map(({ tokens }) => {
    const { constraints, name, type } = declaredColumn(tokens);
    // Outside a STRICT table, ANY would convert texts to numbers.
    const kept = text.isStrict && type[0]?.word === 'ANY' ? [] : type;
    const parts = [...kept, ...clause('COLLATE', constraints), ...clause('AS', constraints)];
    return [quotedName(name), ...parts.map((token) => text.spellingOf(token))].join(' ');
  });
}

/** Returns a keyword and its argument, if the tokens have it. */
function clause(keyword: string, tokens: readonly Token[]): Token[] {
  const at = tokens.findIndex(({ word }) => word === keyword);
  return at < 0 ? [] : tokens.slice(at, at + 2);
}

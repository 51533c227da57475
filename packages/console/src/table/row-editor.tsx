import { useState } from 'preact/hooks';
import { RequestFailed } from '../api.ts';
import { Confirm } from '../components/confirm.tsx';
import { Dialog } from '../components/dialog.tsx';
import type { Description } from './description.ts';
import { type AddedRow, RowEdits } from './edits.ts';
import { differs, type Entry } from './entry.ts';
import { Field } from './field.tsx';
import { problemOf, type StoredValue } from './values.ts';

/** The row that is open in the editor. */
export interface OpenRow {
  /** The table's schema at the time the row was opened. */
  readonly table: Description;
  /** Undefined for a new row. */
  readonly stored?: { readonly identity: string; readonly values: readonly StoredValue[] };
  /** The index of the column to focus. */
  readonly column?: number | undefined;
}

interface RowEditorProps {
  readonly database: string;
  readonly row: OpenRow;
  readonly mayWrite: boolean;
  readonly onAdded: (row: AddedRow) => void;
  readonly close: () => void;
}

/** A dialog that shows a row's full values, and lets the user update, delete or insert the row. */
export function RowEditor({ database, row, mayWrite, onAdded, close }: RowEditorProps) {
  const { table } = row;
  const [stored, setStored] = useState(row.stored);
  const [entries, setEntries] = useState<ReadonlyMap<string, Entry>>(new Map());
  const [isDeleting, setDeleting] = useState(false);
  const edits = new RowEdits(database, table);

  /**
   * Handles a write that affected no rows: reloads the row, and throws an error that explains why.
   */
  const explain = async (again: string): Promise<never> => {
    if (stored === undefined) throw ignored();
    const values = await edits.read(stored.identity);
    if (values === undefined)
      throw new RequestFailed('Someone else deleted this row or changed its key.');
    if (values.every(({ encoded }, at) => encoded === stored.values[at]?.encoded)) throw ignored();
    setStored({ ...stored, values });
    throw new RequestFailed(`Someone else changed this row, so nothing was written. ${again}`);
  };
  const save = async (): Promise<void> => {
    for (const [name, entry] of entries) {
      const problem = problemOf(entry);
      if (problem !== undefined) throw new RequestFailed(`${name}: ${problem}`);
    }
    if (stored === undefined) {
      const added = await edits.insert(entries);
      if (added === undefined) throw ignored();
      onAdded(added);
    } else if (entries.size > 0 && !(await edits.update(stored.identity, stored.values, entries))) {
      await explain('Save again to overwrite their changes.');
    }
  };
  const remove = async (): Promise<void> => {
    if (stored && !(await edits.delete(stored.identity, stored.values))) {
      await explain('Cancel to see the new values.');
    }
    close();
  };
  const enter = (name: string, entry: Entry | undefined): void =>
    setEntries((last) => {
      const next = new Map(last);
      if (entry === undefined) next.delete(name);
      else next.set(name, entry);
      return next;
    });

  const deleteButton = stored && mayWrite && (
    <button type="button" class="danger" onClick={() => setDeleting(true)}>
      Delete
    </button>
  );
  const hasEdits = table.columns.some(({ name }, at) => {
    const entry = entries.get(name);
    return entry !== undefined && differs(entry, stored?.values[at]);
  });
  const action = stored ? 'Save' : 'Add';
  return (
    <>
      <Dialog
        title={`${stored ? 'Row' : 'New row'} in ${table.name}`}
        isWide
        hasEdits={hasEdits}
        action={mayWrite ? action : undefined}
        otherButtons={deleteButton}
        run={save}
        close={close}
      >
        {table.columns.map((column, at) => (
          <Field
            key={column.name}
            column={column}
            stored={stored?.values[at]}
            entry={entries.get(column.name)}
            isConflict={stored?.values[at]?.encoded !== row.stored?.values[at]?.encoded}
            mayWrite={mayWrite}
            hasFocus={at === (row.column ?? 0)}
            enter={(entry) => enter(column.name, entry)}
          />
        ))}
      </Dialog>
      {isDeleting && (
        <Confirm
          title="Delete this row?"
          text="This cannot be undone. Foreign keys and triggers may also change other rows."
          action="Delete row"
          run={remove}
          close={() => setDeleting(false)}
        />
      )}
    </>
  );
}

function ignored(): RequestFailed {
  return new RequestFailed('A trigger or conflict clause on the table ignored this change.');
}

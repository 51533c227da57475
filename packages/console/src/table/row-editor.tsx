import { useRef, useState } from 'preact/hooks';
import { isUnknownOutcome, RequestFailed } from '../api.ts';
import { Confirm } from '../components/confirm.tsx';
import { Dialog } from '../components/dialog.tsx';
import type { Description } from './description.ts';
import { type AddedRow, RowEdits } from './edits.ts';
import { differs, type Entry } from './entry.ts';
import { Field } from './field.tsx';
import { problemOf, type StoredValue } from './values.ts';

interface StoredRow {
  readonly identity: string;
  readonly values: readonly StoredValue[];
}

/** The row that is open in the editor. */
export interface OpenRow {
  /** The table's schema at the time the row was opened. */
  readonly table: Description;
  /** Undefined for a new row. */
  readonly stored?: StoredRow;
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
  /** The row as it was shown when the user chose to delete it. */
  const [deleting, setDeleting] = useState<StoredRow>();
  /** Whether one of this editor's own writes may have changed the row. */
  const mayHaveWritten = useRef(false);
  const edits = new RowEdits(database, table);

  /**
   * Waits for a write that expects the row to be as in `seen`. If it affects no rows, reloads the
   * row, and throws an error that explains why.
   */
  const expect = async (
    write: Promise<boolean>,
    seen: StoredRow,
    advice: string,
  ): Promise<void> => {
    const isWritten = await write.catch((error: unknown) => {
      mayHaveWritten.current ||= isUnknownOutcome(error);
      throw error;
    });
    if (isWritten) return;
    const who = mayHaveWritten.current ? 'Your earlier attempt or someone else' : 'Someone else';
    const values = await edits.read(seen.identity);
    if (values === undefined)
      throw new RequestFailed(`${who} deleted this row or changed its key.`);
    if (values.every(({ encoded }, at) => encoded === seen.values[at]?.encoded)) throw ignored();
    setStored({ ...seen, values });
    throw new RequestFailed(`${who} changed this row, so it was left as it is. ${advice}`);
  };
  const save = async (seen: StoredRow | undefined): Promise<void> => {
    for (const [name, entry] of entries) {
      const problem = problemOf(entry);
      if (problem !== undefined) throw new RequestFailed(`${name}: ${problem}`);
    }
    if (seen === undefined) {
      const added = await edits.insert(entries);
      if (added === undefined) throw ignored();
      onAdded(added);
    } else if (entries.size > 0) {
      const advice = 'Overwrite saves the fields that you edited over the new values.';
      await expect(edits.update(seen.identity, seen.values, entries), seen, advice);
    }
  };
  const remove = async (seen: StoredRow): Promise<void> => {
    await expect(edits.delete(seen.identity, seen.values), seen, 'Cancel to see the new values.');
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
    <button type="button" class="danger" onClick={() => setDeleting(stored)}>
      Delete
    </button>
  );
  const hasEdits = table.columns.some(({ name }, at) => {
    const entry = entries.get(name);
    return entry !== undefined && differs(entry, stored?.values[at]);
  });
  const isOvertaken = stored !== row.stored && entries.size > 0;
  const action = stored ? 'Save' : 'Add';
  return (
    <>
      <Dialog
        title={`${stored ? 'Row' : 'New row'} in ${table.name}`}
        isWide
        hasEdits={hasEdits}
        action={mayWrite ? action : undefined}
        otherButtons={deleteButton}
        isRepeatable={stored !== undefined}
        run={() => save(row.stored)}
        override={isOvertaken ? { action: 'Overwrite', run: () => save(stored) } : undefined}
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
      {deleting && (
        <Confirm
          title="Delete this row?"
          text="This cannot be undone. Foreign keys and triggers may also change other rows."
          action="Delete row"
          run={() => remove(deleting)}
          close={() => setDeleting(undefined)}
        />
      )}
    </>
  );
}

function ignored(): RequestFailed {
  return new RequestFailed('A trigger or conflict clause on the table ignored this change.');
}

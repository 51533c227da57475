import { bytes } from '../format.ts';
import { ValueText } from './cell.tsx';
import { numberStoredFor } from './conversion.ts';
import type { Column } from './description.ts';
import { type Entry, typeFor } from './entry.ts';
import { editedText, hasMixedLineEndings, withLineFeeds } from './line-endings.ts';
import { traitsOf } from './schema.tsx';
import { problemOf, type StoredValue, type Value, type ValueType } from './values.ts';

interface FieldProps {
  readonly column: Column;
  /** The column's current value in the database. Undefined for a new row. */
  readonly stored: StoredValue | undefined;
  /** The user's input. If undefined, the column keeps its value or gets its default. */
  readonly entry: Entry | undefined;
  /** Whether another client changed the value while the row was open. */
  readonly isConflict: boolean;
  readonly mayWrite: boolean;
  readonly hasFocus: boolean;
  readonly enter: (entry: Entry | undefined) => void;
}

const typeNames: { readonly [Type in ValueType]: string } = {
  null: 'NULL',
  integer: 'Integer',
  real: 'Real',
  text: 'Text',
  blob: 'Blob',
};

/** An input for one column's value and type. */
export function Field({
  column,
  stored,
  entry,
  isConflict,
  mayWrite,
  hasFocus,
  enter,
}: FieldProps) {
  const value = entry ?? stored;
  const isLossy = stored?.isCut === true || stored?.isMalformed === true;
  const isLocked = !mayWrite || column.isGenerated || isLossy;
  const text = value === undefined || value.type === 'null' ? '' : value.text;
  const shown = withLineFeeds(text);
  const type = ({ value: typed, selectionEnd: caret }: HTMLTextAreaElement): void => {
    const edited = editedText({ before: text, typed, caret }, stored?.text ?? '');
    const hasValue = stored !== undefined && stored.type !== 'null';
    if (entry?.isTypeChosen && entry.type !== 'null') enter({ ...entry, text: edited });
    else if (edited === '' && !hasValue) enter(undefined);
    else enter({ type: typeFor(column, edited, stored), text: edited, isTypeChosen: false });
  };
  const choose = (chosen: string): void =>
    enter(
      chosen === ''
        ? undefined
        : { type: chosen as ValueType, text: value?.text ?? '', isTypeChosen: true },
    );
  const submitOnEnter = (event: KeyboardEvent): void => {
    const isLineEnd = event.shiftKey || (shown.includes('\n') && !event.ctrlKey && !event.metaKey);
    if (event.key !== 'Enter' || event.isComposing || isLineEnd) return;
    event.preventDefault();
    if (mayWrite) (event.currentTarget as HTMLTextAreaElement).form?.requestSubmit();
  };
  const problem = entry && problemOf(entry);
  const number = entry && numberStoredFor(entry, column.affinity);
  return (
    <div class={`field ${entry ? 'entered' : ''} ${isConflict ? 'conflict' : ''}`}>
      <p class="label">
        <b>{column.name}</b> <small>{traitsOf(column)}</small>
      </p>
      <textarea
        aria-label={column.name}
        aria-invalid={problem !== undefined}
        rows={Math.min(8, Math.max(shown.split('\n', 8).length, Math.ceil(shown.length / 60)))}
        spellcheck={false}
        autofocus={hasFocus}
        readOnly={isLocked}
        placeholder={placeholderOf(column, value)}
        value={shown}
        onInput={({ currentTarget }) => type(currentTarget)}
        onKeyDown={submitOnEnter}
      />
      <select
        aria-label={`Type of ${column.name}`}
        disabled={isLocked}
        value={value?.type ?? ''}
        onChange={({ currentTarget }) => choose(currentTarget.value)}
      >
        {stored === undefined && <option value="">Default</option>}
        {Object.entries(typeNames).map(([type, name]) => (
          <option key={type} value={type}>
            {name}
          </option>
        ))}
      </select>
      {problem && <p class="remark bad">{problem} Correct it, or choose another type.</p>}
      {number !== undefined && (
        <p class="remark warn" role="status">
          This will be stored as {number}
          {entry?.type === 'text' ? ', because the column converts text to numbers.' : '.'}
        </p>
      )}
      {!isLocked && stored && hasMixedLineEndings(stored.text) && (
        <p class="remark quiet">
          This text has mixed line endings. Lines that you type or paste will end with LF.
        </p>
      )}
      {stored?.isCut && (
        <p class="remark quiet">Truncated. The full value is {bytes(stored.bytes)}.</p>
      )}
      {stored?.isMalformed && (
        <p class="remark quiet">
          This text is not valid UTF-8, so it can be changed only with SQL.
        </p>
      )}
      {isConflict && stored && (
        <p class="remark warn">
          Now in the database: <ValueText value={stored} />
        </p>
      )}
    </div>
  );
}

function placeholderOf({ defaultSql, isGenerated }: Column, value: Value | undefined): string {
  if (value === undefined) return isGenerated ? 'generated' : (defaultSql ?? '');
  return value.type === 'null' ? 'NULL' : '';
}

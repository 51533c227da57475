import { bytes } from '../format.ts';
import { ValueText } from './cell.tsx';
import type { Column } from './description.ts';
import { type Entry, typeFor } from './entry.ts';
import { traitsOf } from './schema.tsx';
import { problemOf, type StoredValue, type Value, type ValueType } from './values.ts';

interface FieldProps {
  readonly column: Column;
  /** Undefined: the row is new. */
  readonly stored: StoredValue | undefined;
  /** Undefined: the column keeps its value, or gets its default. */
  readonly entry: Entry | undefined;
  /** Somebody else has changed the value while the row was open. */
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

/** One value of a row, with its type. */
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
  const isLocked = !mayWrite || column.isGenerated || stored?.isCut === true;
  const text = value === undefined || value.type === 'null' ? '' : value.text;
  const type = (typed: string): void => {
    // A text area turns all line ends into line feeds.
    const hasOnlyCrLf = stored?.text.includes('\r\n') && !/(^|[^\r])\n/.test(stored.text);
    const text = hasOnlyCrLf ? typed.replaceAll('\n', '\r\n') : typed;
    const hasValue = stored !== undefined && stored.type !== 'null';
    if (entry?.isTypeChosen && entry.type !== 'null') enter({ ...entry, text });
    else if (text === '' && !hasValue) enter(undefined);
    else enter({ type: typeFor(column, text, stored), text, isTypeChosen: false });
  };
  const choose = (chosen: string): void =>
    enter(
      chosen === ''
        ? undefined
        : { type: chosen as ValueType, text: value?.text ?? '', isTypeChosen: true },
    );
  const submitOnEnter = (event: KeyboardEvent): void => {
    const isLineEnd = event.shiftKey || (text.includes('\n') && !event.ctrlKey && !event.metaKey);
    if (event.key !== 'Enter' || event.isComposing || isLineEnd) return;
    event.preventDefault();
    if (mayWrite) (event.currentTarget as HTMLTextAreaElement).form?.requestSubmit();
  };
  const problem = entry && problemOf(entry);
  return (
    <div class={`field ${entry ? 'entered' : ''} ${isConflict ? 'conflict' : ''}`}>
      <p class="label">
        <b>{column.name}</b> <small>{traitsOf(column)}</small>
      </p>
      <textarea
        aria-label={column.name}
        aria-invalid={problem !== undefined}
        rows={Math.min(8, Math.max(text.split('\n', 8).length, Math.ceil(text.length / 60)))}
        spellcheck={false}
        autofocus={hasFocus}
        readOnly={isLocked}
        placeholder={placeholderOf(column, value)}
        value={text}
        onInput={({ currentTarget }) => type(currentTarget.value)}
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
      {stored?.isCut && (
        <p class="remark quiet">This is only the start of {bytes(stored.bytes)}.</p>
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

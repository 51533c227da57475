import { bytes } from '../format.ts';
import type { StoredValue } from './values.ts';

/** The number of hex digits shown for a blob. */
const SHOWN_DIGITS = 24;
const SHOWN_CHARACTERS = 200;

/**
 * Renders a value on one line. The style reflects its type, so NULL is distinguishable from the
 * string "NULL".
 */
export function ValueText({ value: { type, text, bytes: size, isCut } }: { value: StoredValue }) {
  if (type === 'null') return <span class="value null">NULL</span>;
  if (type === 'blob') {
    return (
      <span class="value blob">
        x'{text.slice(0, SHOWN_DIGITS)}
        {text.length > SHOWN_DIGITS ? `…' ${bytes(size)}` : "'"}
      </span>
    );
  }
  const line = text.slice(0, SHOWN_CHARACTERS).replace(/\r?\n/g, '↵').replaceAll('\0', '␀');
  return (
    <span class={`value ${type}`}>
      {line}
      {(isCut || text.length > SHOWN_CHARACTERS) && '…'}
    </span>
  );
}

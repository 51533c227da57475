import { bytes } from '../format.ts';
import type { StoredValue } from './values.ts';

/** The number of hex digits shown for a blob. */
const shownDigits = 24;
const shownCharacters = 200;

/**
 * Renders a value on one line. The style reflects its type, so NULL is distinguishable from the
 * string "NULL".
 */
export function ValueText({ value: { type, text, bytes: size, isCut } }: { value: StoredValue }) {
  if (type === 'null') return <span class="value null">NULL</span>;
  if (type === 'blob') {
    return (
      <span class="value blob">
        x'{text.slice(0, shownDigits)}
        {text.length > shownDigits ? `…' ${bytes(size)}` : "'"}
      </span>
    );
  }
  const line = text.slice(0, shownCharacters).replace(/\r?\n/g, '↵').replaceAll('\0', '␀');
  return (
    <span class={`value ${type}`}>
      {line}
      {(isCut || text.length > shownCharacters) && '…'}
    </span>
  );
}

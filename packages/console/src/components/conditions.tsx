import { capital } from '../format.ts';
import type { Live } from '../live.ts';
import { titleOf, toneOf } from '../state.ts';

/** Lists the conditions that need an operator's attention, most urgent first. */
export function Conditions({ conditions }: Pick<Live, 'conditions'>) {
  if (conditions.length === 0) return null;
  return (
    <ul class="conditions" aria-label="Conditions">
      {conditions.map((one) => (
        <li key={`${one.name} ${one.address} ${one.cause}`} class={`notice ${toneOf(one)}`}>
          <p>
            <b>
              {titleOf(one)}
              {one.address && ` on ${one.address}`}
            </b>{' '}
            <small>
              {one.severity} · {one.name}
            </small>
          </p>
          <p class="explanation">
            <WithCode text={capital(one.cause)} />.
          </p>
          {one.next && (
            <p class="explanation">
              <b>Next step:</b> <WithCode text={one.next} />.
            </p>
          )}
        </li>
      ))}
    </ul>
  );
}

/** Renders text between backticks as code. The server marks commands this way. */
export function WithCode({ text }: { text: string }) {
  const parts = text.split('`');
  return <>{parts.map((part, at) => (at % 2 === 1 ? <code key={part}>{part}</code> : part))}</>;
}

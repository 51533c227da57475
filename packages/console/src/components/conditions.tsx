import type { Live } from '../live.ts';
import { capital, titleOf, toneOf } from '../state.ts';

/** Everything that needs an operator, the most urgent first. */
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

/** The server puts commands between backticks. */
function WithCode({ text }: { text: string }) {
  const parts = text.split('`');
  return <>{parts.map((part, at) => (at % 2 === 1 ? <code key={part}>{part}</code> : part))}</>;
}

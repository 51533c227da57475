import { commandOf } from '../../../../src/observe/bottlenecks.ts';
import { capital } from '../format.ts';
import type { Live } from '../live.ts';
import { WithCode } from './conditions.tsx';
import { Copyable } from './copyable.tsx';

/** Lists what limits the cluster's speed, with the commands that help and what each costs. */
export function Bottlenecks({ bottlenecks }: Pick<Live, 'bottlenecks'>) {
  if (bottlenecks.length === 0) return null;
  return (
    <ul class="conditions" aria-label="Advice">
      {bottlenecks.map(({ address, cause, database, name, next, remedies }) => (
        <li key={`${name} ${address} ${database}`} class="notice advice">
          <p>
            <b>
              {database === undefined
                ? `Slow disk on ${address}`
                : `The write lock limits ${database}`}
            </b>{' '}
            <small>advice · {name}</small>
          </p>
          <p class="explanation">{capital(cause)}.</p>
          <p class="explanation">
            <b>Next step:</b> <WithCode text={next} />
            {remedies.length > 0 ? ':' : '.'}
          </p>
          {remedies.map((remedy) => (
            <div key={remedy.command} class="remedy">
              <Copyable name="command" text={commandOf(remedy, ['--servers', address])} />
              <p class="explanation">
                {capital(remedy.effect)}. <b>Cost:</b> {remedy.cost}.
              </p>
            </div>
          ))}
        </li>
      ))}
    </ul>
  );
}

import { WithCode } from '../components/conditions.tsx';
import { Notice } from '../components/notice.tsx';
import { ResultTable } from '../components/result-table.tsx';
import { time } from '../format.ts';
import type { Outcome } from './outcome.ts';

interface ResultsProps {
  readonly database: string;
  readonly outcome: Outcome;
  readonly tookMs: number;
}

/** Shows the result of each statement that succeeded, and why the script stopped if it did. */
export function Results({ database, outcome, tookMs }: ResultsProps) {
  const { problem, reminder, steps } = outcome;
  const isScript = steps.length > 1 || problem !== undefined;
  return (
    <>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {reminder && (
        <Notice tone="warn">
          <WithCode text={reminder} />
        </Notice>
      )}
      {steps.map(({ isInVain, line, result, summary }, at) => (
        <div key={`result ${at}`}>
          {summary && (
            <p class={isInVain ? 'warn' : 'quiet'}>
              {isScript && `Line ${line}: `}
              {summary}
            </p>
          )}
          {result.cols.length > 0 && <ResultTable result={result} name={database} />}
        </div>
      ))}
      <p class="quiet">{steps.length > 0 || problem ? time(tookMs) : 'There is nothing to run.'}</p>
    </>
  );
}

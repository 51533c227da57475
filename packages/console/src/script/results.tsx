import { Notice } from '../components/notice.tsx';
import { ResultTable } from '../components/result-table.tsx';
import { counted, time } from '../format.ts';
import type { Outcome } from './script-run.ts';

const fateTexts = {
  committed: ' Committed.',
  'rolled back': ' Rolled back.',
  open: ' It is unknown whether this was committed.',
} as const;

/** Shows the result of each statement that succeeded, and why the script stopped if it did. */
export function Results({ database, outcome }: { outcome: Outcome; database: string }) {
  const { problem, steps, tookMs } = outcome;
  const isScript = steps.length > 1 || problem !== undefined;
  return (
    <>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {steps.map(({ fate, line, result }, at) => (
        <div key={`result ${at}`}>
          {(fate !== undefined || result.cols.length === 0) && (
            <p class={fate === undefined || fate === 'committed' ? 'quiet' : 'warn'}>
              {isScript && `Line ${line}: `}
              {fate ? `${counted(result.affected_row_count, 'row')} changed.` : 'Done.'}
              {fate && fateTexts[fate]}
            </p>
          )}
          {result.cols.length > 0 && <ResultTable result={result} name={database} />}
        </div>
      ))}
      <p class="quiet">{steps.length > 0 || problem ? time(tookMs) : 'There is nothing to run.'}</p>
    </>
  );
}

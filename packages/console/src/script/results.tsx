import { useState } from 'preact/hooks';
import { WithCode } from '../components/conditions.tsx';
import { Notice } from '../components/notice.tsx';
import { PageButtons } from '../components/page-buttons.tsx';
import { ResultTable } from '../components/result-table.tsx';
import { counted, time } from '../format.ts';
import type { Outcome } from './outcome.ts';

interface ResultsProps {
  readonly database: string;
  readonly outcome: Outcome;
  readonly tookMs: number;
}

/** A browser lays out the whole page after each keystroke, so the page must stay small. */
const stepsPerPage = 100;

/** Shows the result of each statement that succeeded, and why the script stopped if it did. */
export function Results({ database, outcome, tookMs }: ResultsProps) {
  const { problem, reminder, steps } = outcome;
  const isScript = steps.length > 1 || problem !== undefined;
  const [page, setPage] = useState(0);
  const pages = Math.ceil(steps.length / stepsPerPage);
  const first = page * stepsPerPage;
  return (
    <>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {reminder && (
        <Notice tone="warn">
          <WithCode text={reminder} />
        </Notice>
      )}
      {pages > 1 && (
        <div class="buttons pager">
          <span class="quiet">Results of {counted(steps.length, 'statement')}</span>
          <span class="space" />
          <PageButtons page={page} pages={pages} hasNext={page + 1 < pages} goTo={setPage} />
        </div>
      )}
      {steps
        .slice(first, first + stepsPerPage)
        .map(({ emptyPlan, isInVain, line, result, summary }, at) => (
          <div key={`result ${first + at}`}>
            {(emptyPlan ?? summary) && (
              <p class={isInVain ? 'warn' : 'quiet'}>
                {isScript && `Line ${line}: `}
                {emptyPlan ?? summary}
              </p>
            )}
            {result.cols.length > 0 && !emptyPlan && (
              <ResultTable result={result} name={database} />
            )}
          </div>
        ))}
      <p class="quiet">{steps.length > 0 || problem ? time(tookMs) : 'There is nothing to run.'}</p>
    </>
  );
}

import { useState } from 'preact/hooks';
import { number } from '../format.ts';
import type { Shown } from './live-rows.ts';
import { pageSizes, type View } from './view.ts';

interface PagerProps {
  readonly shown: Shown;
  /** The row count across all pages, once it is known. */
  readonly total: number | undefined;
  /** The most recently requested view, which may be newer than the one shown. */
  readonly view: View;
  readonly change: (part: Partial<View>) => void;
}

export function Pager({ shown, total, view: { page, pageSize }, change }: PagerProps) {
  const { count, rows } = shown;
  const first = shown.view.page * shown.view.pageSize;
  const totalText = total === undefined ? `${number(count)} or more` : number(total);
  const pages = total === undefined ? undefined : Math.max(1, Math.ceil(total / pageSize));
  return (
    <div class="buttons pager">
      <span class="quiet">
        {rows.length > 0 && `${number(first + 1)}–${number(first + rows.length)} of ${totalText}`}
      </span>
      <span class="space" />
      <select
        aria-label="Rows per page"
        value={pageSize}
        onChange={({ currentTarget }) => change({ pageSize: Number(currentTarget.value), page: 0 })}
      >
        {pageSizes.map((size) => (
          <option key={size} value={size}>
            {size} rows
          </option>
        ))}
      </select>
      <PageNumber page={page} pages={pages} goTo={(page) => change({ page })} />
      <span class="buttons">
        <button type="button" disabled={page === 0} onClick={() => change({ page: 0 })}>
          First
        </button>
        <button type="button" disabled={page === 0} onClick={() => change({ page: page - 1 })}>
          Previous
        </button>
        <button
          type="button"
          disabled={(page + 1) * pageSize >= (total ?? count)}
          onClick={() => change({ page: page + 1 })}
        >
          Next
        </button>
        <button
          type="button"
          disabled={pages === undefined || page === pages - 1}
          onClick={() => change({ page: (pages ?? 1) - 1 })}
        >
          Last
        </button>
      </span>
    </div>
  );
}

interface PageNumberProps {
  readonly page: number;
  readonly pages: number | undefined;
  readonly goTo: (page: number) => void;
}

function PageNumber({ page, pages, goTo }: PageNumberProps) {
  // Keep the page number that is being typed in separate state. The component rerenders every
  // second, which would otherwise reset the input to the current page.
  const [draft, setDraft] = useState<string>();
  const commit = (text: string): void => {
    setDraft(undefined);
    const wanted = Math.min(Math.trunc(Number(text)), pages ?? Number.POSITIVE_INFINITY);
    if (wanted >= 1) goTo(wanted - 1);
  };
  return (
    <label class="quiet">
      Page{' '}
      <input
        type="number"
        aria-label="Page number"
        min={1}
        max={pages}
        value={draft ?? page + 1}
        onInput={({ currentTarget }) => setDraft(currentTarget.value)}
        onChange={({ currentTarget }) => commit(currentTarget.value)}
      />
      {pages !== undefined && ` of ${number(pages)}`}
    </label>
  );
}

import { number } from '../format.ts';
import type { Shown } from './live-rows.ts';
import { mostCounted, pageSizes, type View } from './view.ts';

interface PagerProps {
  readonly shown: Shown;
  /** The view that was asked for last, which may be ahead of the one that is shown. */
  readonly view: View;
  readonly change: (part: Partial<View>) => void;
}

export function Pager({ shown, view: { page, pageSize }, change }: PagerProps) {
  const { count, rows } = shown;
  const first = shown.view.page * shown.view.pageSize;
  const total = count < mostCounted(shown.view) ? number(count) : `${number(count)} or more`;
  return (
    <div class="buttons pager">
      <span class="quiet">
        {rows.length > 0 && `${number(first + 1)}–${number(first + rows.length)} of ${total}`}
      </span>
      <span class="space" />
      <select
        aria-label="Rows on a page"
        value={pageSize}
        onChange={({ currentTarget }) => change({ pageSize: Number(currentTarget.value), page: 0 })}
      >
        {pageSizes.map((size) => (
          <option key={size} value={size}>
            {size} rows
          </option>
        ))}
      </select>
      <span class="buttons">
        <button type="button" disabled={page === 0} onClick={() => change({ page: 0 })}>
          First
        </button>
        <button type="button" disabled={page === 0} onClick={() => change({ page: page - 1 })}>
          Previous
        </button>
        <button
          type="button"
          disabled={(page + 1) * pageSize >= count}
          onClick={() => change({ page: page + 1 })}
        >
          Next
        </button>
      </span>
    </div>
  );
}

import { PageButtons } from '../components/page-buttons.tsx';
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
      <PageButtons
        page={page}
        pages={pages}
        hasNext={(page + 1) * pageSize < (total ?? count)}
        goTo={(page) => change({ page })}
      />
    </div>
  );
}

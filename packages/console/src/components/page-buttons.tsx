import { useState } from 'preact/hooks';
import { number } from '../format.ts';

interface PageButtonsProps {
  /** The zero-based page number. */
  readonly page: number;
  /** The number of pages, once it is known. */
  readonly pages: number | undefined;
  readonly hasNext: boolean;
  readonly goTo: (page: number) => void;
}

/** Moves between numbered pages. */
export function PageButtons({ page, pages, hasNext, goTo }: PageButtonsProps) {
  return (
    <>
      <PageNumber page={page} pages={pages} goTo={goTo} />
      <span class="buttons">
        <button type="button" disabled={page === 0} onClick={() => goTo(0)}>
          First
        </button>
        <button type="button" disabled={page === 0} onClick={() => goTo(page - 1)}>
          Previous
        </button>
        <button type="button" disabled={!hasNext} onClick={() => goTo(page + 1)}>
          Next
        </button>
        <button
          type="button"
          disabled={pages === undefined || page === pages - 1}
          onClick={() => goTo((pages ?? 1) - 1)}
        >
          Last
        </button>
      </span>
    </>
  );
}

function PageNumber({ page, pages, goTo }: Omit<PageButtonsProps, 'hasNext'>) {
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

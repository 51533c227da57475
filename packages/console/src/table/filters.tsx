import type { Column } from './description.ts';
import { type Filter, needsText, operators } from './view.ts';

interface FiltersProps {
  readonly columns: readonly Column[];
  readonly filters: readonly Filter[];
  readonly change: (filters: readonly Filter[]) => void;
}

/** Edits the filters, all of which a row must match. */
export function Filters({ columns, filters, change }: FiltersProps) {
  const names = columns.map(({ name }) => name);
  return (
    <>
      {filters.map((filter, at) => {
        const set = (part: Partial<Filter>): void =>
          change(filters.with(at, { ...filter, ...part }));
        return (
          <fieldset key={`filter ${at}`} class="filter" aria-label={`Filter ${at + 1}`}>
            <select
              aria-label="Column"
              value={filter.column}
              onChange={({ currentTarget }) => set({ column: currentTarget.value })}
            >
              {names.map((name) => (
                <option key={name} value={name}>
                  {name}
                </option>
              ))}
            </select>
            <select
              aria-label="Condition"
              value={filter.operator}
              onChange={({ currentTarget }) =>
                set({ operator: operators[currentTarget.selectedIndex] ?? '=' })
              }
            >
              {operators.map((operator) => (
                <option key={operator}>{operator}</option>
              ))}
            </select>
            {needsText(filter) && (
              <input
                aria-label="Value"
                placeholder="Value"
                value={filter.text}
                onInput={({ currentTarget }) => set({ text: currentTarget.value })}
              />
            )}
            <button
              type="button"
              aria-label="Remove filter"
              onClick={() => change(filters.toSpliced(at, 1))}
            >
              ×
            </button>
          </fieldset>
        );
      })}
    </>
  );
}

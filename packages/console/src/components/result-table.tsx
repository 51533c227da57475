import { useMemo, useState } from 'preact/hooks';
import { type Download, download, downloads } from '../downloads.ts';
import { counted } from '../format.ts';
import { type Cell, type Result, textOf } from '../sql.ts';
import { WithCode } from './conditions.tsx';
import { Notice } from './notice.tsx';

/**
 * The maximum number of rows rendered, since more would slow the page down. Exports include all
 * rows.
 */
const maxShown = 1000;

const nothing: Cell = { type: 'null' };

interface Order {
  readonly column: number;
  readonly falls: boolean;
}

/** Shows a statement's result as a table that can be sorted by column and exported. */
export function ResultTable({ result, name }: { result: Result; name: string }) {
  const [order, setOrder] = useState<Order>();
  const rows = useMemo(() => sorted(result.rows, order), [result, order]);
  const sortBy = (column: number): void =>
    setOrder({ column, falls: order?.column === column && !order.falls });
  const [saved, setSaved] = useState<Download | Error>();
  const save = (format: Download): Promise<void> =>
    download(format, name, { ...result, rows }).then(() => setSaved(format), setSaved);
  const more = rows.length > maxShown ? `, showing the first ${maxShown}` : '';
  return (
    <section class="result" aria-label="Result">
      <div class="buttons">
        <span class="quiet">
          {counted(rows.length, 'row')}
          {more}
        </span>
        {downloads.map((format) => (
          <button
            key={format.title}
            type="button"
            title={format.note.replaceAll('`', '')}
            onClick={() => save(format)}
          >
            {format.title}
          </button>
        ))}
      </div>
      {saved instanceof Error ? (
        <Notice tone="bad">{saved.message}</Notice>
      ) : (
        saved && (
          <p class="quiet note">
            <WithCode text={saved.note} />
          </p>
        )
      )}
      <div class="scroll">
        <table>
          <thead>
            <tr>
              {result.cols.map((column, i) => (
                <th
                  key={`${i} ${column.name}`}
                  scope="col"
                  class={isNumber(result.rows[0]?.[i] ?? nothing) ? 'number' : ''}
                  aria-sort={sortOf(order, i)}
                >
                  <button type="button" class="plain" onClick={() => sortBy(i)}>
                    {column.name}
                    {order?.column === i && (order.falls ? ' ↓' : ' ↑')}
                  </button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.slice(0, maxShown).map((row, i) => (
              <tr key={`row ${i}`}>
                {row.map((cell, j) => (
                  <td key={`cell ${j}`} class={`${cell.type} ${isNumber(cell) ? 'number' : ''}`}>
                    <div>{textOf(cell)}</div>
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

function sortOf(order: Order | undefined, column: number): 'ascending' | 'descending' | 'none' {
  if (order?.column !== column) return 'none';
  return order.falls ? 'descending' : 'ascending';
}

function isNumber({ type }: Cell): boolean {
  return type === 'integer' || type === 'float';
}

function sorted(rows: Result['rows'], order: Order | undefined): Result['rows'] {
  if (order === undefined) return rows;
  const { column, falls } = order;
  const up = rows.toSorted((a, b) => compare(a[column] ?? nothing, b[column] ?? nothing));
  return falls ? up.reverse() : up;
}

/** Compares values in SQLite's sort order: NULL, numbers, text, and then blobs. */
function compare(a: Cell, b: Cell): number {
  const rank = { null: 0, integer: 1, float: 1, text: 2, blob: 3 };
  const difference = rank[a.type] - rank[b.type];
  if (difference !== 0) return difference;
  const [first, second] = [sortKeyOf(a), sortKeyOf(b)];
  return first < second ? -1 : Number(first > second);
}

/** JavaScript compares a bigint with a double exactly. */
function sortKeyOf(cell: Cell): bigint | number | string {
  if (cell.type === 'integer') return BigInt(cell.value);
  return cell.type === 'float' ? cell.value : textOf(cell);
}

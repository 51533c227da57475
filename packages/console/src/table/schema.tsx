import type { Column, Description } from './description.ts';

/** Shows a table's columns, and the SQL that defines the table, its indexes and its triggers. */
export function Schema({ table: { columns, definitions } }: { table: Description }) {
  return (
    <aside class="schema" aria-label="Schema">
      <h2>Columns</h2>
      <dl>
        {columns.map((column) => (
          <div key={column.name}>
            <dt>{column.name}</dt>
            <dd>{traitsOf(column)}</dd>
          </div>
        ))}
      </dl>
      <h2>Definitions</h2>
      {definitions.map(({ type, name, sql }) => (
        <details key={`${type} ${name}`}>
          <summary>
            <span>
              <span class="quiet">{type}</span> {name}
            </span>
          </summary>
          <pre>{sql}</pre>
        </details>
      ))}
    </aside>
  );
}

/** Summarizes a column's type and constraints. */
export function traitsOf(column: Column): string {
  const { type, isKey, isNotNull, isGenerated, defaultSql, references } = column;
  return [
    type,
    isKey && 'key',
    isNotNull && 'not null',
    isGenerated && 'generated',
    defaultSql && `default ${defaultSql}`,
    references && `→ ${references}`,
  ]
    .filter(Boolean)
    .join(' · ');
}

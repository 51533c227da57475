import { UsageError } from '../base/errors.ts';
import { foldedName } from '../base/sql-names.ts';
import { escaped } from '../base/terminal-text.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import type { Versions } from './page-journal.ts';
import { cookieOf, schemaOf } from './version-diff.ts';

/** Collects the tables and views that existed around some commits, to catch a mistyped name. */
export class TableNames {
  readonly #queries: SchemaQueries;
  readonly #names = new Set<string>();
  #cookie: number | undefined;

  constructor(queries: SchemaQueries) {
    this.#queries = queries;
  }

  add({ after, before }: Versions): this {
    for (const pages of this.#cookie === undefined ? [before, after] : [after]) {
      const cookie = cookieOf(pages);
      if (cookie === this.#cookie) continue;
      this.#cookie = cookie;
      for (const { table } of schemaOf(pages, this.#queries)) this.#names.add(foldedName(table));
    }
    return this;
  }

  /** @throws UsageError if commits have been added, and none knew one of these tables */
  check(tables: readonly string[] | undefined, verb: 'show' | 'undo'): void {
    const unknown = tables?.find((name) => !this.#names.has(foldedName(name)));
    if (unknown === undefined || this.#cookie === undefined) return;
    throw new UsageError(
      `the database had no table "${escaped(unknown)}" at that time, so there is nothing to ${verb} in it: check --table`,
    );
  }
}

/** Returns whether a new table cannot have this name. Triggers have a namespace of their own. */
export function isNameInUse(name: string, schema: readonly SchemaEntry[]): boolean {
  return schema.some((one) => one.type !== 'trigger' && foldedName(one.name) === foldedName(name));
}

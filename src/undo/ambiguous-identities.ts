import type { RowChange } from '../changes/diff/change.ts';
import { literalOf } from './literals.ts';
import type { Caveat } from './refusal.ts';

const maxListed = 10;
const maxKeyLength = 80;

/** Collects the commits in which an undo cannot tell an updated row from a recreated one. */
export class AmbiguousIdentities {
  /** The first ambiguous commits, by table. */
  readonly #commits = new Map<string, Set<string>>();
  readonly #rows = new Set<string>();

  /** Adds a commit that has written to a table on whose rows the undo depends. */
  addCommit(id: string, table: string): void {
    const commits = this.#commits.get(table) ?? new Set();
    if (commits.size <= maxListed) this.#commits.set(table, commits.add(id));
  }

  /** Drops the commits of a table on whose rows the undo turns out not to depend. */
  forget(table: string): void {
    this.#commits.delete(table);
  }

  /** Adds a row that may not be the one that the undo takes it for, as `labelOf` names it. */
  addRow(label: string): void {
    if (this.#rows.size <= maxListed) this.#rows.add(label);
  }

  get caveat(): Caveat | undefined {
    const ids = new Set([...this.#commits.values()].flatMap((commits) => [...commits]));
    if (ids.size === 0) return undefined;
    const [commits, tables] = [listOf(ids), listOf(new Set(this.#commits.keys()))];
    return {
      cause: `the archive cannot tell whether commit${ids.size > 1 ? 's' : ''} ${commits} updated rows of ${tables} or replaced them`,
      check: `if ids were reused, check ${this.#rows.size > 0 ? listOf(this.#rows) : 'them with `dqlited history`'}`,
    };
  }
}

/** Names the row of a change in a message. */
export function labelOf({ key, keyColumns, table }: RowChange): string {
  const values = key.map((value, at) => `${keyColumns[at]} = ${literalOf(value)}`);
  return `${table} (${values.join(', ').slice(0, maxKeyLength)})`;
}

function listOf(items: ReadonlySet<string>): string {
  return `${[...items].slice(0, maxListed).join(', ')}${items.size > maxListed ? ' and more' : ''}`;
}

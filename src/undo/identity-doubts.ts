import type { RowChange } from '../changes/diff/change.ts';
import { literalOf } from './literals.ts';

const maxListed = 10;
const maxKeyLength = 80;

/** Collects the commits in which an undo cannot tell an updated row from a recreated one. */
export class IdentityDoubts {
  readonly #tables = new Set<string>();
  readonly #commits = new Set<string>();
  readonly #rows = new Set<string>();
  #hasParents = false;

  /** Adds a commit that has written to a table on whose rows the undo depends. */
  addCommit(id: string, table: string): void {
    this.#tables.add(table);
    if (this.#commits.size <= maxListed) this.#commits.add(id);
  }

  /** Adds a row that may not be the one that the undo takes it for, as `labelOf` names it. */
  addRow(label: string): void {
    if (this.#rows.size <= maxListed) this.#rows.add(label);
  }

  /** Adds a row that would get another row's children, had it been replaced. */
  addParent(label: string): void {
    this.#hasParents = true;
    this.addRow(`the children of ${label}`);
  }

  /** The text of the warning, or undefined if there is no doubt. */
  get warning(): string | undefined {
    if (this.#commits.size === 0) return undefined;
    const commits = `commit${this.#commits.size > 1 ? 's' : ''} ${listOf(this.#commits)}`;
    const rows = this.#rows.size > 0 ? listOf(this.#rows) : 'them with `dqlited history`';
    const advice = this.#hasParents ? '. With --strict, such children are conflicts' : '';
    return `the archive cannot tell whether ${commits} updated rows of ${listOf(this.#tables)} or replaced them. If ids were reused, check ${rows}${advice}`;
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

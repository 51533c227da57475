import { quotedName } from '../base/sql-names.ts';
import type { CheckedRows } from './parent-history.ts';
import type { RowHistory } from './row-history.ts';
import type { ForeignKey } from './table-shape.ts';
import type { Upload } from './upload.ts';

/**
 * A printed script cannot read the commits that follow it. It therefore carries the parents and
 * children that the history has checked, and compares them with the live rows.
 */
export class ScriptGuards {
  readonly uploads: Upload[] = [];
  readonly #history: RowHistory;
  #rowCount = 0n;

  constructor(history: RowHistory) {
    this.#history = history;
  }

  /** The condition that the uploads are complete. It is valid once they have been written. */
  get isStaged(): string {
    const counts = this.uploads.map(({ table }) => `(SELECT count(*) FROM ${table})`);
    return `${[0, ...counts].join(' + ')} = ${this.#rowCount}`;
  }

  /** Returns the condition that the child `c` is new, if the undo gives any reused key back. */
  isNewChild(key: ForeignKey): string | undefined {
    const children = this.#history.checked('children', key);
    if (children === undefined) return undefined;
    const { columns, table } = this.#add(children);
    // Unlike a row value, a text is never NULL, so NOT IN needs only one lookup.
    const textOf = (names: readonly string[]): string =>
      names.map((name) => `quote(${name})`).join(" || ',' || ");
    const live = children.columns.map((name) => `c.${quotedName(name)}`);
    return `${textOf(live)} NOT IN (SELECT ${textOf(columns)} FROM ${table})`;
  }

  /** Returns the condition that the parents of the restored children are unchanged. */
  hasSameParents(key: ForeignKey): string | undefined {
    const parents = this.#history.checked('parents', key);
    if (parents === undefined) return undefined;
    const { columns, table } = this.#add(parents);
    const live = parents.columns.map((name) => `p.${quotedName(name)}`);
    const staged = columns.map((name) => `s.${name}`);
    const [liveKey, stagedKey] = [live, staged].map((names) => names.slice(0, key.from.length));
    return `NOT EXISTS (SELECT 1 FROM ${table} s CROSS JOIN main.${quotedName(key.parent)} p
    ON (${liveKey}) = (${stagedKey}) WHERE (${live}) IS NOT (${staged}))`;
  }

  #add(checked: CheckedRows): Upload {
    const nextId = (): bigint => ++this.#rowCount;
    const upload: Upload = {
      table: `temp.dqlited_undo_checked_${this.uploads.length + 1}`,
      columns: checked.columns.map((_, at) => `c${at}`),
      *rows() {
        for (const row of checked.rows()) yield [nextId(), ...row];
      },
    };
    this.uploads.push(upload);
    return upload;
  }
}

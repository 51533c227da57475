import type { Command } from 'commander';
import { Failure } from '../base/errors.ts';
import { escaped } from '../base/terminal-text.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { RangeEffect } from '../undo/archived-commits.ts';
import { type CommitRange, textOfId, textOfRange } from '../undo/commit-id.ts';
import { type Refusal, StrictRefusal } from '../undo/refusal.ts';
import { storedTableOf } from '../undo/table-copy.ts';
import { isNameInUse } from '../undo/table-names.ts';
import { tableIn } from '../undo/version-diff.ts';
import type { ArchiveOptions } from './archive-options.ts';
import type { ConfirmOptions } from './confirm.ts';

export interface UndoAdviceDependencies {
  readonly command: Command;
  readonly options: ArchiveOptions &
    ConfirmOptions & { readonly table?: readonly string[]; readonly acrossDrop?: boolean };
  readonly database: string;
  readonly range: CommitRange;
  readonly effect: RangeEffect;
  /** The schema before the range, and the current one. */
  readonly before: readonly SchemaEntry[];
  readonly live: readonly SchemaEntry[];
}

type Flags = Record<string, string | undefined>;

/** Spells out the commands that bring back what an undo cannot. */
export class UndoAdvice {
  readonly #deps: UndoAdviceDependencies;

  constructor(deps: UndoAdviceDependencies) {
    this.#deps = deps;
  }

  explain(refusal: Refusal): Failure {
    const { message, tables } = refusal;
    const { before, database, effect, options, range } = this.#deps;
    const { first, simultaneous } = effect;
    const restore = this.#flags({
      timeline: range.timeline > 1 ? String(range.timeline) : undefined,
      at: new Date(first.timeMs).toISOString(),
      database,
      as: `${database}_before`,
    });
    const caveat = simultaneous
      ? `, which also lacks ${textOfRange(simultaneous)} of the same millisecond`
      : '';
    const unreadable = [...new Set(tables)].filter((name) => {
      const table = tableIn(before, name);
      return table !== undefined && storedTableOf(table, before) === undefined;
    });
    const limit =
      unreadable.length > 0
        ? `\n--copy-to cannot read the rows of ${escaped(unreadable.join(', '))}.`
        : '';
    const hint = options.table === undefined ? ' --table can select other tables.' : '';
    const override =
      refusal instanceof StrictRefusal
        ? '\n--no-strict applies the undo anyway, and lists what to check. --copy-to copies the earlier rows instead.'
        : '';
    return new Failure(
      `${textOfRange(range)} cannot be undone exactly, because ${escaped(message)}. Nothing was changed.${hint}${override}${this.copies(tables)}${limit}\nTo get a second database with the earlier state${caveat}:\n  dqlited restore ${restore}`,
    );
  }

  /** Returns the lines to append to a message about these tables, as far as they had any rows. */
  copies(tables: readonly string[]): string {
    const { before, database, effect, live, options } = this.#deps;
    const consents = `${options.acrossDrop ? ' --across-drop' : ''}${options.yes ? ' --yes' : ''}`;
    const lines = [...new Set(tables)].flatMap((name) => {
      const table = tableIn(before, name);
      if (table === undefined || storedTableOf(table, before) === undefined) return [];
      let copy = `${name}_before`;
      for (let number = 2; isNameInUse(copy, live); number++) copy = `${name}_before_${number}`;
      const what = `${shellWord(database)} ${textOfId(effect.first)} ${wordsOf({ table: name, 'copy-to': copy })}`;
      return `\n  dqlited undo ${what} ${this.#flags({})}${consents}`;
    });
    return lines.length === 0
      ? ''
      : `\nTo repair a table with SQL, copy its earlier rows:${lines.join('')}`;
  }

  /** Adds the flags that chose the archive and the cluster, except the token, which is a secret. */
  #flags(own: Flags): string {
    const { command, options } = this.#deps;
    const typed = command.options.filter(
      (option) =>
        /^(servers|tls)/.test(option.name()) &&
        command.getOptionValueSource(option.attributeName()) === 'cli',
    );
    return wordsOf({
      from: options.from,
      cluster: options.cluster,
      'backup-key-file': options.backupKeyFile,
      'backup-endpoint': options.backupEndpoint,
      'backup-region': options.backupRegion,
      ...own,
      ...Object.fromEntries(
        typed.map((option) => [
          option.name(),
          String(command.getOptionValue(option.attributeName())),
        ]),
      ),
    });
  }
}

function wordsOf(flags: Flags): string {
  return Object.entries(flags)
    .flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag} ${shellWord(value)}`]))
    .join(' ');
}

/** Quotes an argument for a shell. Control characters are escaped, to keep them from the terminal. */
export function shellWord(text: string): string {
  if (/^[\w.,/:@=+-]+$/.test(text)) return text;
  if (escaped(text) === text) return `'${text.replaceAll("'", "'\\''")}'`;
  return `$'${escaped(text.replace(/['\\]/g, '\\$&'))}'`;
}

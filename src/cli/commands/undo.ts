import { type Command, Option } from 'commander';
import { signalOf } from '../../../packages/client/src/internal.ts';
import { checkExists } from '../../admin/check-exists.ts';
import { Databases } from '../../admin/databases.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { escaped, escapedLines } from '../../base/terminal-text.ts';
import { counted } from '../../base/trace.ts';
import { choice } from '../../settings/setting-kinds.ts';
import type { RangeEffect } from '../../undo/archived-commits.ts';
import { type CommitRange, textOfRange } from '../../undo/commit-id.ts';
import {
  type ChangeKind,
  changeKinds,
  planReversal,
  Refusal,
  type Reversal,
} from '../../undo/reversal.ts';
import { type Skipped, UndoScript } from '../../undo/undo-script.ts';
import { type Outcome, UndoSession } from '../../undo/undo-session.ts';
import { withArchiveOrAdvice } from '../archive-options.ts';
import {
  type CommitOptions,
  type CommitReader,
  withCommitArguments,
  withCommits,
} from '../commit-options.ts';
import { type ConfirmOptions, confirm, wouldAsk, yesOption } from '../confirm.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parserOf, type ServersOptions, withServers } from '../shared-options.ts';
import { importTimeoutMs } from './import.ts';

interface UndoOptions extends CommitOptions, ServersOptions, ConfirmOptions {
  readonly kind?: readonly ChangeKind[];
  readonly skipConflicts?: boolean;
  readonly sql?: boolean;
}

/** One run of the command. */
interface Undo {
  readonly terminal: Terminal;
  readonly database: string;
  readonly range: CommitRange;
  readonly options: UndoOptions;
}

/** Adds `dqlited undo`, which reverses commits and keeps all later writes. */
export function addUndoCommand(program: Command, terminal: Terminal): void {
  const parseKind = parserOf(choice([...changeKinds]));
  const kind = new Option(
    '--kind <KIND>',
    `reverse only changes of this kind (${changeKinds.join(', ')}); can be repeated`,
  ).argParser((text, earlier: ChangeKind[] | undefined) => [...(earlier ?? []), parseKind(text)]);
  const command = withCommitArguments(program.command('undo'), {
    idName: '<id>',
    id: 'an id from `dqlited history`, or FIRST..LAST',
    table: 'reverse only the changes to this table',
  })
    .description('reverse a commit, and keep everything that was written since')
    .addOption(kind)
    .option(
      '--skip-conflicts',
      'leave the rows that conflict with later writes, and reverse the rest',
    )
    .option('--sql', 'print the SQL script instead of running it')
    .addOption(yesOption('changing the database'))
    .addHelpText(
      'after',
      `
The undo is one transaction. If it conflicts with a later write, it lists the rows and changes nothing.

Examples:
  dqlited undo app 48213 --from /mnt/backup
  dqlited undo app 48213..48220 --from /mnt/backup --table order_items --kind delete`,
    );
  withServers(withArchiveOrAdvice(command), importTimeoutMs).action(
    async (database: string, range: CommitRange, options: UndoOptions) => {
      if (!options.sql && !options.yes && !wouldAsk(terminal, options)) {
        throw new UsageError('without a terminal, pass --yes to undo, or --sql to see the script');
      }
      const undo = { terminal, database, range, options };
      await withCommits(terminal, database, options, (reader) =>
        reader.commits.withRange(range, (effect) =>
          reverse(undo, reader, effect).catch((error: unknown) => {
            throw error instanceof Refusal ? withAlternative(undo, command, effect, error) : error;
          }),
        ),
      );
    },
  );
}

async function reverse(
  undo: Undo,
  { progress, queries }: CommitReader,
  effect: RangeEffect,
): Promise<void> {
  const { database, options, range, terminal } = undo;
  progress.end();
  // The time that the user takes to confirm must not count against --timeout.
  const leader = (): LeaderAccess =>
    new LeaderAccess(options.servers, options.dial, signalOf({ timeoutMs: options.timeout }));
  const { schema, ...abilities } = await new UndoSession(leader(), database).inspect(queries);
  const selection = { tables: options.table, kinds: options.kind };
  const reversal = planReversal(effect, schema, selection, queries);
  if (schema.length === 0) await checkExists(new Databases(leader()), database);
  const steps = stepsOf(reversal);
  if (steps.length === 0) {
    throw new UsageError(
      `there is nothing to undo: \`dqlited history ${shellWord(database)} ${textOfRange(range)}\` shows what was changed`,
    );
  }
  say(terminal, summaryOf(undo, effect, steps));
  const skipsConflicts = options.skipConflicts === true;
  const script = new UndoScript(reversal, { ...abilities, skipsConflicts });
  if (options.sql) {
    const session = new UndoSession(leader(), database);
    // A script cannot start over, so a trial run finds the rows that violate constraints.
    if (skipsConflicts) await session.run(script, 'ROLLBACK');
    return printScript(undo, script, session.skipped);
  }
  await confirm(terminal, options, {
    warning: `This changes the live database ${database}.`,
    declined: 'nothing was changed',
  });
  report(undo, await new UndoSession(leader(), database).run(script, 'COMMIT'));
}

function stepsOf({ tables, toCreate, toDrop, toRebuild }: Reversal): string[] {
  const rows = tables.map(({ counts, laterColumns, shape }) => {
    const defaults =
      laterColumns.length > 0 ? ` (with the default for ${laterColumns.join(', ')})` : '';
    const parts = [
      counts.delete > 0 && `restore ${counted(counts.delete, 'deleted row')}${defaults}`,
      counts.update > 0 && `revert ${counted(counts.update, 'updated row')}`,
      counts.insert > 0 && `remove ${counted(counts.insert, 'inserted row')}`,
    ];
    return `${shape.name}: ${parts.filter(Boolean).join(', ')}`;
  });
  return [
    ...toCreate.map(({ name, type }) => `restore the ${type} ${name}`),
    ...rows,
    ...toDrop.map(({ name, type }) => `drop the ${type} ${name}`),
    ...toRebuild.map((name) => `rebuild the full-text index ${name}`),
  ];
}

function summaryOf({ range }: Undo, { count, first }: RangeEffect, steps: string[]): string {
  const time = new Date(first.timeMs).toISOString();
  const what = count === 1 ? 'commit' : `the ${count} commits`;
  const lines = [
    `To undo ${what} ${textOfRange(range)} of ${time}:`,
    ...steps.map((step) => `  ${escaped(step)}`),
  ];
  if (count > 1 || !first.isSplit) {
    lines.push(
      `${count > 1 ? 'These commits' : 'This commit'} may hold several transactions, from different clients. To reverse only some changes, use --table and --kind.`,
    );
  }
  return lines.join('\n');
}

async function printScript(
  { range, terminal }: Undo,
  script: UndoScript,
  skipped: readonly Skipped[],
): Promise<void> {
  await print(
    terminal,
    `-- Reverses ${textOfRange(range)} in one transaction, which commits only if all its checks pass.
-- Run it in a session of its own, because foreign keys stay off if it stops early.\n`,
  );
  await script.print(async (sql) => {
    await print(terminal, terminal.out.isTTY ? escapedLines(String(sql)) : sql);
    await print(terminal, ';\n');
  }, skipped);
}

/** @throws Failure if conflicts prevented the undo */
function report({ range, terminal }: Undo, outcome: Outcome): void {
  const { conflictCount, conflicts, isPossible } = outcome;
  const label = isPossible ? 'skipped' : 'conflict';
  for (const conflict of conflicts) say(terminal, `${label}: ${escaped(conflict)}`);
  if (conflictCount > conflicts.length) {
    say(terminal, `and ${conflictCount - conflicts.length} more, which the --sql script lists`);
  }
  const rows = counted(conflictCount, 'row');
  if (!isPossible) {
    throw new Failure(
      `nothing was changed, because later writes conflict with ${rows}: --skip-conflicts reverses the rest`,
    );
  }
  say(terminal, `undid ${textOfRange(range)}${conflictCount > 0 ? `, except for ${rows}` : ''}`);
}

/** Adds the `restore` command that brings back the state before the commit. */
function withAlternative(
  undo: Undo,
  command: Command,
  { first, simultaneous }: RangeEffect,
  refusal: Refusal,
): Failure {
  const { database, options, range } = undo;
  const flags = {
    from: options.from,
    cluster: options.cluster,
    'backup-key-file': options.backupKeyFile,
    'backup-endpoint': options.backupEndpoint,
    'backup-region': options.backupRegion,
    timeline: range.timeline > 1 ? String(range.timeline) : undefined,
    at: new Date(first.timeMs).toISOString(),
    database,
    as: `${database}_before`,
    ...connectionFlagsOf(command),
  };
  const words = Object.entries(flags).flatMap(([flag, value]) =>
    value === undefined ? [] : [`--${flag} ${shellWord(value)}`],
  );
  const caveat = simultaneous
    ? `, which also lacks ${textOfRange(simultaneous)} of the same millisecond`
    : '';
  return new Failure(
    `${textOfRange(range)} cannot be undone exactly, because ${escaped(refusal.message)}. Nothing was changed. Select other tables with --table, or copy what you need from the earlier state${caveat}:\n  dqlited restore ${words.join(' ')}`,
  );
}

/** Returns the flags by which the user chose the cluster, except the token, which is a secret. */
function connectionFlagsOf(command: Command): Record<string, string> {
  const typed = command.options.filter(
    (option) =>
      /^(servers|tls)/.test(option.name()) &&
      command.getOptionValueSource(option.attributeName()) === 'cli',
  );
  return Object.fromEntries(
    typed.map((option) => [option.name(), String(command.getOptionValue(option.attributeName()))]),
  );
}

function shellWord(text: string): string {
  return /^[\w.,/:@=+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

import { type Command, Option } from 'commander';
import { checkExists } from '../../admin/check-exists.ts';
import { Databases } from '../../admin/databases.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { LeaderLog } from '../../admin/leader-log.ts';
import { assert } from '../../base/assert.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { escaped, escapedLines } from '../../base/terminal-text.ts';
import { counted } from '../../base/trace.ts';
import { areRelated } from '../../protocol/cluster-lineage.ts';
import { choice } from '../../settings/setting-kinds.ts';
import type { CommitVisitor, RangeEffect } from '../../undo/archived-commits.ts';
import { type CommitRange, textOfId, textOfRange } from '../../undo/commit-id.ts';
import type { DropGuard } from '../../undo/drop-guard.ts';
import { LaterCommits } from '../../undo/later-commits.ts';
import { type Caveat, Refusal } from '../../undo/refusal.ts';
import { planReversal, type Reversal } from '../../undo/reversal.ts';
import { type ChangeKind, changeKinds, RowHistory } from '../../undo/row-history.ts';
import { storedTableOf, writeCopy } from '../../undo/table-copy.ts';
import { isNameInUse, TableNames } from '../../undo/table-names.ts';
import { type Outcome, UndoRun } from '../../undo/undo-run.ts';
import { UndoSession } from '../../undo/undo-session.ts';
import type { Write } from '../../undo/upload.ts';
import { type Row, schemaOf, tableIn } from '../../undo/version-diff.ts';
import { type CopiedColumn, computableColumns, unlessRefused } from '../../undo/virtual-columns.ts';
import { signalOf } from '../../wire/deadline.ts';
import { withArchiveOrAdvice } from '../archive-options.ts';
import {
  type CommitOptions,
  type CommitReader,
  withCommitArguments,
  withCommits,
} from '../commit-options.ts';
import { acrossDropOption, type ConfirmOptions, confirm, wouldAsk, yesOption } from '../confirm.ts';
import { StepProgress } from '../output/step-progress.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parserOf, type ServersOptions, withServers } from '../shared-options.ts';
import { shellWord, UndoAdvice } from '../undo-advice.ts';
import { importTimeoutMs } from './import.ts';

interface UndoOptions extends CommitOptions, ServersOptions, ConfirmOptions {
  readonly kind?: readonly ChangeKind[];
  readonly allTransactions?: boolean;
  readonly skipConflicts?: boolean;
  readonly strict?: boolean;
  readonly copyTo?: string;
  readonly sql?: boolean;
  readonly acrossDrop?: boolean;
}

/** The arguments and resources of a run of the command. */
interface Undo extends CommitReader {
  readonly terminal: Terminal;
  readonly command: Command;
  readonly database: string;
  readonly range: CommitRange;
  readonly options: UndoOptions;
  readonly steps: StepProgress;
  /** Undefined with --across-drop. */
  readonly guard: DropGuard | undefined;
}

/** Prints the warnings that have not been printed yet. */
type Warn = () => void;

const changesPerReport = 1000;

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
    .option('--all-transactions', 'reverse every transaction in a commit that holds several')
    .option(
      '--skip-conflicts',
      'leave the rows that conflict with later writes, and reverse the rest',
    )
    .option('--strict', 'refuse unless the result is known to be exact, which is the default')
    .option('--no-strict', 'apply an undo that may not be exact, and list what to check')
    .addOption(
      new Option(
        '--copy-to <NAME>',
        'reverse nothing, but create this table with the rows that --table had before the commit',
      ).conflicts(['kind', 'skipConflicts', 'strict']),
    )
    .option('--sql', 'print the SQL script instead of running it')
    .addOption(acrossDropOption())
    .addOption(yesOption('changing the database'))
    .addHelpText(
      'after',
      `
The undo is one transaction. If it conflicts with a later write, or may not be exact, it says why and changes nothing.

Examples:
  dqlited undo app 48213 --from /mnt/backup
  dqlited undo app 48213..48220 --from /mnt/backup --table order_items --kind delete
  dqlited undo app 48213 --from /mnt/backup --table users --copy-to users_before`,
    );
  withServers(withArchiveOrAdvice(command), importTimeoutMs).action(
    async (database: string, range: CommitRange, options: UndoOptions) => {
      if (!options.sql && !options.yes && !wouldAsk(terminal, options)) {
        throw new UsageError('without a terminal, pass --yes to undo, or --sql to see the script');
      }
      if (options.copyTo !== undefined && options.table?.length !== 1) {
        throw new UsageError('--copy-to needs exactly one --table, which names the table to copy');
      }
      const steps = new StepProgress(terminal);
      await withCommits(terminal, database, options, async (reader) => {
        const guard = options.acrossDrop ? undefined : reader.commits.guardOf(range);
        const undo = { ...reader, terminal, command, database, range, options, steps, guard };
        const origin = await checkArchive(undo);
        const { copyTo } = options;
        if (copyTo === undefined) return readAndReverse(undo, origin);
        for (const caveat of origin.caveats) warnAbout(undo, caveat);
        return reader.commits.withRange(range, (effect) => copy(undo, effect, copyTo));
      }).finally(() => steps.end());
    },
  );
}

/** Each access has its own timeout, so that the time that the user takes to confirm does not count. */
function leaderOf({ options }: Undo): LeaderAccess {
  return new LeaderAccess(options.servers, options.dial, signalOf({ timeoutMs: options.timeout }));
}

function sessionOf(undo: Undo): UndoSession {
  return new UndoSession(leaderOf(undo), undo.database, undo.guard);
}

/** How an archive relates to the live cluster. */
interface Origin {
  /** False if the cluster does not write this archive, but shares its past through a restore. */
  readonly isOwn: boolean;
  readonly caveats: readonly Caveat[];
}

/** @throws UsageError if the archive is that of an unrelated cluster */
async function checkArchive(undo: Undo): Promise<Origin> {
  const { cluster } = undo.commits;
  const { archive: own = cluster, isKnown } =
    (await new LeaderLog(leaderOf(undo), undo.database).lineage()) ?? {};
  if (areRelated(own, cluster)) return { isOwn: own === cluster, caveats: [] };
  const problem = `the archive belongs to another cluster (${cluster}) than the servers do (${own})`;
  if (isKnown) throw new UsageError(`${problem}: check --from, --cluster and --servers`);
  return {
    isOwn: false,
    caveats: [{ cause: problem, check: 'check that they were restored from it' }],
  };
}

function readAndReverse(undo: Undo, origin: Origin): Promise<void> {
  const { commits, options, progress, queries, range, steps } = undo;
  const selection = { tables: options.table, kinds: options.kind };
  const names = new TableNames(queries);
  let history: RowHistory | undefined;
  const isStrict = options.strict !== false;
  let changeCount = 0;
  const onChange = (): void => {
    if (++changeCount % changesPerReport === 0) steps.show(`reading changes: ${changeCount}`);
  };
  const visit: CommitVisitor = (versions, id, file) => {
    history ??= new RowHistory({ selection, queries, file, isStrict, onChange });
    history.add(versions, id);
    names.add(versions);
  };
  const use = async (effect: RangeEffect): Promise<void> => {
    assert(history !== undefined, 'a range has a commit');
    await undo.guard?.check(leaderOf(undo));
    progress.end();
    names.check(options.table, 'undo');
    const caveats = [...origin.caveats, ...checkTransactions(undo, effect)];
    // The later commits of another cluster do not apply to the live database.
    await reverse(
      undo,
      origin.isOwn ? effect : { ...effect, follow: async () => undefined },
      history,
      caveats,
    );
  };
  return commits.withRange(range, use, visit);
}

/**
 * Returns a caveat if the log does not tell whether other clients' transactions would be reversed.
 * @throws Failure if they would be, and the user may not know that
 */
function checkTransactions(
  { database, options }: Undo,
  { shared, transactionCount }: RangeEffect,
): Caveat[] {
  if (options.table || options.kind || options.allTransactions) return [];
  const unknown = {
    cause:
      'it may hold transactions of other clients (select yours with --table and --kind, or pass --all-transactions)',
    check: 'check its rows with `dqlited history`',
  };
  if (shared === undefined) return transactionCount === undefined ? [unknown] : [];
  throw new Failure(
    `nothing was changed, because commit ${textOfId(shared)} holds ${shared.transactionCount} transactions, whose rows \`dqlited history ${shellWord(database)} ${textOfId(shared)}\` shows: select yours with --table and --kind, or pass --all-transactions`,
  );
}

async function reverse(
  undo: Undo,
  effect: RangeEffect,
  history: RowHistory,
  caveats: readonly Caveat[],
): Promise<void> {
  const { database, options, queries, steps, terminal } = undo;
  const { schema: live, ...abilities } = await sessionOf(undo).inspect(queries);
  if (live.length === 0) await checkExists(new Databases(leaderOf(undo)), database);
  const advice = new UndoAdvice({
    ...undo,
    effect,
    live,
    before: schemaOf(effect.before, queries),
  });
  try {
    const reversal = planReversal(effect, history, live, queries, undo.engine);
    steps.end();
    say(terminal, summaryOf(undo, effect, stepsOf(reversal)));
    const run = new UndoRun({
      reversal,
      options: { ...abilities, skipsConflicts: options.skipConflicts === true },
      isStrict: options.strict !== false,
      isPrinted: options.sql === true,
      caveats,
      later: reversal.needsLaterCommits ? new LaterCommits(effect.follow) : undefined,
      onProgress: (step) => steps.show(step),
    });
    const warn = warnerOf(undo, run);
    if (options.sql) return await printReversal(undo, run, warn);
    await sessionOf(undo).run((sql) => run.plan(sql));
    warn();
    await confirmChange(undo);
    const outcome = await sessionOf(undo).transact((sql) => run.attempt(sql));
    warn();
    report(undo, outcome, advice);
  } catch (error) {
    throw error instanceof Refusal ? advice.explain(error) : error;
  }
}

async function printReversal(undo: Undo, run: UndoRun, warn: Warn): Promise<void> {
  const { options, range, terminal } = undo;
  // A script cannot start over, so a trial run finds the rows that violate constraints.
  await sessionOf(undo).run(async (sql) => {
    if (!options.skipConflicts) return run.planScript(sql);
    await run.attempt(sql);
    await sql.exec('ROLLBACK');
  });
  warn();
  await print(
    terminal,
    `-- Reverses ${textOfRange(range)} in one transaction, which commits only if all its checks pass.
-- Run it in a session of its own, because foreign keys stay off if it stops early.\n`,
  );
  await run.script.print(printerOf(terminal));
}

function warnerOf(undo: Undo, run: UndoRun): Warn {
  const reported = new Set<string>();
  return () => {
    undo.steps.end();
    for (const caveat of run.caveats) {
      if (!reported.has(caveat.cause + caveat.check)) warnAbout(undo, caveat);
      reported.add(caveat.cause + caveat.check);
    }
  };
}

function warnAbout({ terminal }: Undo, { cause, check }: Caveat): void {
  say(terminal, escaped(`warning: ${cause}: ${check}`));
}

async function copy(undo: Undo, effect: RangeEffect, name: string): Promise<void> {
  const { guard, options, progress, queries, steps, terminal } = undo;
  await guard?.check(leaderOf(undo));
  progress.end();
  const [wanted = ''] = options.table ?? [];
  const id = textOfId(effect.first);
  const schema = schemaOf(effect.before, queries);
  const table = tableIn(schema, wanted);
  if (table === undefined)
    throw new UsageError(`there was no table "${escaped(wanted)}" before commit ${id}`);
  const stored = storedTableOf(table, schema);
  if (stored === undefined)
    throw new Failure(`the table ${escaped(table.name)} stores no rows that --copy-to can read`);
  if (name === '' || isNameInUse(name, (await sessionOf(undo).inspect(queries)).schema)) {
    throw new UsageError(
      `--copy-to needs a new name, but "${escaped(name)}" ${name ? 'already exists' : 'is empty'}`,
    );
  }
  const what = escaped(`${table.name}, as it was before commit ${id}, to ${name}`);
  const rows = (): Iterable<Row> => stored.rows(effect.before, effect.file);
  const columns = await sessionOf(undo).run((sql) => computableColumns(sql, stored.columns));
  reportOmitted(undo, stored.columns, columns);
  if (options.sql) {
    await writeCopy(printerOf(terminal), name, { columns, rows }, () => {});
    return printerOf(terminal)('COMMIT');
  }
  await confirmChange(undo, `This copies ${what} in`);
  const onRows = (done: number): void => steps.show(`copying rows: ${done}`);
  const copyWith = (some: readonly CopiedColumn[]): Promise<{ count: number }> =>
    sessionOf(undo).transact(async ({ exec }) => ({
      count: await writeCopy(exec, name, { columns: some, rows }, onRows),
      commits: true,
    }));
  const { count } = await copyWith(columns).catch((error: unknown) => {
    // An expression can fail for a row that is older than its column.
    const plain = columns.filter(({ expression }) => expression === undefined);
    if (plain.length === columns.length) throw error;
    unlessRefused(error);
    reportOmitted(undo, columns, plain);
    return copyWith(plain);
  });
  steps.end();
  say(terminal, `copied ${counted(count, 'row')} of ${what}`);
}

function reportOmitted(
  { steps, terminal }: Undo,
  all: readonly CopiedColumn[],
  kept: readonly CopiedColumn[],
): void {
  const names = all.filter((column) => !kept.includes(column)).map(({ name }) => escaped(name));
  if (names.length === 0) return;
  steps.end();
  say(
    terminal,
    `the server cannot compute some virtual columns, so the copy lacks ${names.join(', ')}`,
  );
}

function confirmChange(
  { database, options, terminal }: Undo,
  action = 'This changes',
): Promise<void> {
  const warning = `${action} the live database ${database}.`;
  return confirm(terminal, options, { warning, declined: 'nothing was changed' });
}

function stepsOf({ indexes, tables, toCreate, toDrop }: Reversal): string[] {
  const rows = tables.map(({ counts, laterColumns, replacedCount, shape }) => {
    const [deleted, inserted] = [counts.delete - replacedCount, counts.insert - replacedCount];
    const defaults =
      laterColumns.length > 0 ? ` (with the default for ${laterColumns.join(', ')})` : '';
    const parts = [
      deleted > 0 && `restore ${counted(deleted, 'deleted row')}${defaults}`,
      replacedCount > 0 && `restore ${counted(replacedCount, 'replaced row')}${defaults}`,
      counts.update > 0 && `revert ${counted(counts.update, 'updated row')}`,
      inserted > 0 && `remove ${counted(inserted, 'inserted row')}`,
    ];
    return `${shape.name}: ${parts.filter(Boolean).join(', ')}`;
  });
  return [
    ...toCreate.map(({ name, type }) => `restore the ${type} ${name}`),
    ...rows,
    ...toDrop.map(({ name, type }) => `drop the ${type} ${name}`),
    ...indexes.map(
      ({ index, refill }) =>
        `check the full-text index ${index.name}${refill.length > 0 ? ', and rebuild it if it equals its table' : ''}`,
    ),
  ];
}

/** @throws UsageError if there are no steps */
function summaryOf(
  { database, range }: Undo,
  { count, first, transactionCount }: RangeEffect,
  steps: string[],
): string {
  if (steps.length === 0) {
    throw new UsageError(
      `there is nothing to undo: \`dqlited history ${shellWord(database)} ${textOfRange(range)}\` shows what was changed`,
    );
  }
  const time = new Date(first.timeMs).toISOString();
  const what = count === 1 ? 'commit' : `the ${count} commits`;
  const lines = [
    `To undo ${what} ${textOfRange(range)} of ${time}:`,
    ...steps.map((step) => `  ${escaped(step)}`),
  ];
  const subject = count > 1 ? 'These commits' : 'This commit';
  if (transactionCount === undefined) {
    lines.push(
      `${subject} may hold several transactions, from different clients. To reverse only some changes, use --table and --kind.`,
    );
  } else if (transactionCount > 1) {
    lines.push(
      `${subject} ${count > 1 ? 'hold' : 'holds'} ${transactionCount} transactions. These changes are reversed whichever client made them: --table and --kind narrow them down.`,
    );
  }
  return lines.join('\n');
}

function printerOf(terminal: Terminal): Write {
  return async (sql) => {
    await print(terminal, terminal.out.isTTY ? escapedLines(String(sql)) : sql);
    await print(terminal, ';\n');
  };
}

/** @throws Failure if conflicts prevented the undo */
function report({ options, range, terminal }: Undo, outcome: Outcome, advice: UndoAdvice): void {
  const { commits, conflictCount, conflicts, tables } = outcome;
  const label = options.skipConflicts ? 'skipped' : 'conflict';
  for (const conflict of conflicts) say(terminal, `${label}: ${escaped(conflict)}`);
  if (conflictCount > conflicts.length) {
    say(terminal, `and ${conflictCount - conflicts.length} more, which the --sql script lists`);
  }
  const [rows, copies] = [counted(conflictCount, 'row'), advice.copies(tables)];
  if (!commits && !options.skipConflicts) {
    // Later writes are only one of the causes, which the lines above give for each row.
    const selection =
      options.table || options.kind
        ? '\nThe changes that --table or --kind leaves out stay in place, and can conflict too.'
        : '';
    throw new Failure(
      `nothing was changed, because the undo would conflict with ${rows}: --skip-conflicts reverses the rest${selection}${copies}`,
    );
  }
  const left = conflictCount > 0 ? `, except for ${rows} that it left` : '';
  const result = commits
    ? `undid ${textOfRange(range)}${left}`
    : `nothing was changed: every row conflicts, so it left ${rows}`;
  say(terminal, `${result}${copies}`);
}

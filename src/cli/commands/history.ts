import { type Command, Option } from 'commander';
import { UsageError } from '../../base/errors.ts';
import { escapedBreaks } from '../../base/json.ts';
import { parseTime } from '../../base/quantities.ts';
import { quotedText } from '../../base/sql-names.ts';
import { escaped } from '../../base/terminal-text.ts';
import {
  isSameValue,
  type RowChange,
  type SchemaChange,
  type SqlValue,
} from '../../changes/diff/change.ts';
import { ChangeFinder } from '../../changes/diff/change-finder.ts';
import { eventJson } from '../../changes/feed/change-json.ts';
import { textOf } from '../../formats/cells.ts';
import { enclosed, type Text, writeText } from '../../formats/long-text.ts';
import { integer } from '../../settings/setting-kinds.ts';
import type { Commit } from '../../undo/archived-commits.ts';
import { type CommitRange, textOfId, textOfRange } from '../../undo/commit-id.ts';
import {
  type CommitSummary,
  shownChanges,
  summarize,
  tableFilter,
} from '../../undo/commit-summary.ts';
import type { Versions } from '../../undo/page-journal.ts';
import { RowKey } from '../../undo/row-key.ts';
import { TableNames } from '../../undo/table-names.ts';
import { withArchiveOrAdvice } from '../archive-options.ts';
import {
  type CommitOptions,
  type CommitReader,
  withCommitArguments,
  withCommits,
} from '../commit-options.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parsePointInTime } from '../point-in-time.ts';
import { parserOf } from '../shared-options.ts';

interface HistoryOptions extends CommitOptions {
  readonly since?: number;
  readonly until?: number;
  readonly minRows?: number;
  readonly key?: readonly string[];
  readonly json?: boolean;
}

const defaultPeriodMs = 3_600_000;
/** Longer values are shortened, except in JSON. */
const maxShownLength = 60;
const participles = { insert: 'inserted', update: 'updated', delete: 'deleted' } as const;
const noChanges: CommitSummary = { schema: [], tables: new Map(), rows: 0 };
const boundaryTexts = { created: 'create database', dropped: 'drop database' } as const;

/** Adds `dqlited history`, which lists the commits in the archive. */
export function addHistoryCommand(program: Command, terminal: Terminal): void {
  const command = withCommitArguments(program.command('history'), {
    idName: '[id]',
    id: 'the commit whose rows to show, or FIRST..LAST',
    table: 'show only the changes to this table',
  })
    .description("list a database's commits from the archive, or show the rows of one")
    .option(
      '--since <TIME>',
      'a time such as "2026-12-17 14:03", or a duration such as 2h (default: an hour before --until)',
      parseMoment,
    )
    .option('--until <TIME>', 'a time or a duration (default: now)', parseMoment)
    .option(
      '--min-rows <N>',
      'list only commits that changed at least this many rows',
      parserOf(integer('N', 0, Number.MAX_SAFE_INTEGER)),
    )
    .addOption(
      new Option(
        '--key <VALUE>',
        'show the changes to the row of --table with this primary key; repeat it for each column of the key',
      )
        .argParser((word, earlier: readonly string[] | undefined) => [...(earlier ?? []), word])
        .conflicts('minRows'),
    )
    .option('--json', 'print one JSON object per line')
    .addHelpText(
      'after',
      `
Examples:
  dqlited history app --from /mnt/backup --since 2h --table orders --min-rows 1000
  dqlited history app --from /mnt/backup --since 7d --table users --key 42
  dqlited history app 48213 --from /mnt/backup`,
    );
  withArchiveOrAdvice(command).action(
    (database: string, range: CommitRange | undefined, options: HistoryOptions) => {
      if (options.key !== undefined && options.table?.length !== 1)
        throw new UsageError('--key needs exactly one --table, which names the table of the row');
      return withCommits(terminal, database, options, (reader) =>
        range === undefined
          ? listCommits(terminal, reader, options)
          : showRows(terminal, reader, range, options),
      );
    },
  );
}

/** Parses a point in time, or a duration that reaches back from now. */
function parseMoment(text: string): number {
  const isDuration = /[a-z]\s*$/i.test(text) && parseTime(text) !== undefined;
  return parsePointInTime(isDuration ? `${text} ago` : text, Date.now());
}

async function listCommits(
  terminal: Terminal,
  { commits, progress, queries }: CommitReader,
  { json, key, minRows = 0, since, table, until }: HistoryOptions,
): Promise<void> {
  const sinceMs = since ?? (until ?? Date.now()) - defaultPeriodMs;
  const isWanted = tableFilter(table);
  const names = new TableNames(queries);
  const row = key && new RowKey(key, queries);
  let [isEmpty, hasDropped] = [true, false];
  await commits.scan(sinceMs, until ?? Number.POSITIVE_INFINITY, () => {
    const finder = new ChangeFinder(queries);
    return (commit, versions) => {
      names.add(versions);
      const summary = row ? noChanges : summarize(finder, queries, versions, isWanted);
      const changes = row
        ? [...selected(shownChanges(queries, versions, finder), versions, isWanted, row)]
        : [];
      const isListed = summary.rows >= minRows && summary.schema.length + summary.tables.size > 0;
      const matches = isListed || changes.length > 0;
      // No filter hides where the name passed on, or the commits of two owners would look like one's.
      hasDropped ||= commit.boundary === 'dropped';
      const passesOn = hasDropped && commit.boundary !== undefined;
      if (!matches && !passesOn) return;
      isEmpty &&= !matches;
      progress.end();
      if (isListed || passesOn)
        terminal.out.write(`${json ? commitJson(commit, summary) : commitLine(commit, summary)}\n`);
      const head = { id: textOfId(commit), time: new Date(commit.timeMs).toISOString() };
      for (const change of changes) {
        const text = json
          ? changeJson(head, change)
          : `${head.id}  ${head.time}  ${changeLine(change)}`;
        for (const piece of typeof text === 'string' ? [text] : text) terminal.out.write(piece);
      }
    };
  });
  progress.end();
  names.check(table, 'show');
  row?.check();
  if (isEmpty) say(terminal, `no commit since ${new Date(sinceMs).toISOString()} matches`);
}

function commitLine(commit: Commit, { schema, tables }: CommitSummary): string {
  const rows = [...tables].map(([table, counts]) => {
    const parts = Object.entries(participles).flatMap(([op, participle]) => {
      const count = counts[op as RowChange['op']];
      return count === 0 ? [] : [`${count} ${participle}`];
    });
    return `${table}: ${parts.join(', ') || 'index changed'}`;
  });
  const changes = [
    ...(commit.boundary === undefined ? [] : [boundaryTexts[commit.boundary]]),
    ...schema.map(({ name, op, type }) => `${op} ${type} ${name}`),
    ...rows,
  ];
  const time = new Date(commit.timeMs).toISOString();
  const { transactionCount = 1 } = commit;
  const shared = transactionCount > 1 ? `  (${transactionCount} transactions)` : '';
  return escaped(`${textOfId(commit)}  ${time}  ${changes.join('; ')}${shared}`);
}

function commitJson(commit: Commit, { rows, schema, tables }: CommitSummary): string {
  const json = JSON.stringify({
    id: textOfId(commit),
    time: new Date(commit.timeMs).toISOString(),
    database: commit.boundary,
    schema: schema.map(({ name, op, sql, table, type }) => ({ op, type, name, table, sql })),
    tables: Object.fromEntries(
      [...tables].map(([table, counts]) => [
        table,
        { inserted: counts.insert, updated: counts.update, deleted: counts.delete },
      ]),
    ),
    rows,
    transactions: commit.transactionCount ?? null,
  });
  return escapedBreaks(json);
}

function showRows(
  terminal: Terminal,
  { commits, progress, queries }: CommitReader,
  range: CommitRange,
  { json, key, table }: HistoryOptions,
): Promise<void> {
  const isWanted = tableFilter(table);
  const target = { write: (piece: string) => print(terminal, piece) };
  const head = { id: textOfRange(range) };
  const row = key && new RowKey(key, queries);
  return commits.withRange(range, async (effect) => {
    progress.end();
    new TableNames(queries).add(effect).check(table, 'show');
    for (const change of selected(shownChanges(queries, effect), effect, isWanted, row))
      await writeText(target, json ? changeJson(head, change) : changeLine(change));
    row?.check();
  });
}

/** Yields the changes to some tables, or to one row. To alter or drop a table affects each of its rows. */
function* selected(
  changes: Iterable<RowChange | SchemaChange>,
  versions: Versions,
  isWanted: (table: string) => boolean,
  row: RowKey | undefined,
): Generator<RowChange | SchemaChange> {
  for (const change of changes) {
    if ('key' in change) {
      if (isWanted(change.table) && (row?.matches(change, versions) ?? true)) yield change;
    } else if (isWanted(change.table) || isWanted(change.oldName ?? change.table)) {
      if (row === undefined || (change.type === 'table' && change.op !== 'create')) yield change;
    }
  }
}

function changeJson(head: object, change: RowChange | SchemaChange): Text {
  const opening = `${JSON.stringify(head).slice(0, -1)},"change":`;
  return enclosed(opening, eventJson(change, 'plain'), '}\n');
}

function changeLine(change: RowChange | SchemaChange): string {
  return `${escaped('type' in change ? schemaLine(change) : rowLine(change))}\n`;
}

function schemaLine({ name, op, sql, statements, type }: SchemaChange): string {
  return `${op} ${type} ${name}: ${(statements?.join('; ') || sql).replace(/\s+/g, ' ')}`;
}

function rowLine(change: RowChange): string {
  const { columns, key, keyColumns, old, op, table } = change;
  const values = columns.flatMap((name, at) => {
    const [before, after] = [old?.[at], change.new?.[at]];
    if (keyColumns.includes(name) || isSameValue(before, after)) return [];
    const both = [before, after].filter((value) => value !== undefined);
    return [`${name} = ${both.map(shown).join(' -> ')}`];
  });
  const row = keyColumns.map((name, at) => `${name} = ${shown(key[at] ?? null)}`);
  return `${op} ${table} (${row.join(', ')})${values.length > 0 ? ': ' : ''}${values.join(', ')}`;
}

function shown(value: SqlValue): string {
  if (value === null) return 'NULL';
  if (typeof value === 'bigint') return String(value);
  if (typeof value === 'number') return String(textOf({ type: 'float', value }));
  const isBlob = value instanceof Uint8Array;
  const text = isBlob ? Buffer.from(value.subarray(0, maxShownLength)).toString('hex') : `${value}`;
  const rest = text.length > maxShownLength ? '…' : '';
  return `${isBlob ? 'x' : ''}${quotedText(text.slice(0, maxShownLength))}${rest}`;
}

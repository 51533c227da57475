import { counted } from '../../base/trace.ts';
import { duration } from '../duration.ts';
import { megabytes } from '../output/megabytes.ts';
import { fieldList, textTable } from '../output/table.ts';
import type { Rehearsal } from './rehearsal.ts';
import { groupedBy, someOf } from './some-of.ts';

type Loss = NonNullable<Rehearsal['lost']>[number];

/** How many of the slowest databases are listed. */
const maxSlowest = 5;

/** Renders the findings as sections, in which databases with equal findings share a line. */
export function rehearsalText(rehearsals: readonly Rehearsal[], isEach: boolean): string {
  const section = (header: string[], rows: string[][]): string => {
    // The last column names the databases.
    const shown = (row: string[]): string[] => (isEach ? row : row.slice(0, -1));
    return rows.length === 0 ? '' : textTable(shown([...header, 'DATABASES']), rows.map(shown));
  };
  const errors = (title: string, outcome: Rehearsal['outcome']): string => {
    const found = rehearsals.filter((one) => one.outcome === outcome);
    // A message is too long to share a line with the names.
    const rows = groupedBy(found, ({ error = '' }) => error).flatMap(([error, group]) =>
      isEach ? [[namesOf(group)], [`  ${error}`]] : [[error]],
    );
    return rows.length === 0 ? '' : textTable([title], rows);
  };
  const losses = rehearsals.flatMap(({ database, lost = [] }) =>
    lost.map((loss) => ({ database, loss })),
  );
  const lossRows = groupedBy(losses, ({ loss }) => subjectOf(loss)).map(([subject, group]) => [
    subject,
    amountOf(group.map(({ loss }) => loss)),
    namesOf(group),
  ]);
  return [
    errors('WOULD FAIL', 'fails'),
    errors('COULD NOT BE REHEARSED', 'unknown'),
    section(['WOULD BE LOST', 'AMOUNT'], lossRows),
    costText(rehearsals, isEach),
  ]
    .filter((text) => text !== '')
    .join('\n');
}

/** Renders what a script would change and lose in each database, and then its failures. */
export function scriptRehearsalText(rehearsals: readonly Rehearsal[], isEach: boolean): string {
  const rows = rehearsals.flatMap(({ changedRows, database, error, lost = [] }) => {
    const losses = lost.map((loss) => [subjectOf(loss), amountOf([loss])]);
    const [first = [error === undefined ? 'nothing' : ''], ...rest] = losses;
    const line = [database, String(changedRows ?? 'see below'), ...first];
    return [line, ...rest.map((loss) => ['', '', ...loss])];
  });
  const failures = rehearsals.map((one) => ({ ...one, lost: [] }));
  const table = textTable(['DATABASE', 'ROWS CHANGED', 'WOULD BE LOST', 'AMOUNT'], rows);
  return [table, rehearsalText(failures, isEach)].filter(Boolean).join('\n');
}

function costText(rehearsals: readonly Rehearsal[], isEach: boolean): string {
  const slowest = rehearsals
    .flatMap((one) => (one.longestLock ? [{ ...one, ...one.longestLock }] : []))
    .sort((a, b) => b.ms - a.ms)
    .slice(0, maxSlowest);
  const [first] = slowest;
  if (first === undefined) return '';
  if (!isEach) {
    return fieldList([
      ['writers wait', `${waitOf(first.ms)}, during ${first.file}`],
      ['size', sizeOf(rehearsals)],
    ]);
  }
  const rows = slowest.map((one) => [one.database, waitOf(one.ms), one.file, sizeOf([one])]);
  const table = textTable(['SLOWEST', 'WRITERS WAIT', 'DURING', 'SIZE'], rows);
  return `${table}\n${fieldList([['size in all', sizeOf(rehearsals)]])}`;
}

function subjectOf(loss: Loss): string {
  if ('file' in loss)
    return `${loss.kind} ${loss.name}, in ${loss.file}${loss.until ? `, until ${loss.until}` : ''}`;
  if (loss.kind === 'access') return `access to ${loss.name}, which becomes unreadable`;
  const isWhole = loss.kind === 'table' || loss.kind === 'column';
  return `${loss.kind} ${isWhole ? '' : 'of '}${loss.name}`;
}

function amountOf(losses: readonly Loss[]): string {
  const total = losses.reduce((sum, loss) => sum + ('count' in loss ? loss.count : 0), 0);
  const kind = losses[0]?.kind;
  return total === 0
    ? ''
    : counted(total, kind === 'column' || kind === 'values' ? 'value' : 'row');
}

function namesOf(group: readonly { readonly database: string }[]): string {
  return someOf(group.map(({ database }) => database));
}

function waitOf(ms: number): string {
  return `about ${ms < 1000 ? `${ms}ms` : duration(ms)}`;
}

function sizeOf(rehearsals: readonly Rehearsal[]): string {
  const total = (when: 'before' | 'after'): string =>
    megabytes(rehearsals.reduce((sum, { usedBytes }) => sum + (usedBytes?.[when] ?? 0), 0));
  return `${total('before')} -> ${total('after')}`;
}

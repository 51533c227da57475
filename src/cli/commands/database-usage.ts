import type { Command } from 'commander';
import { Databases } from '../../admin/databases.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { errorTable, Failure } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { counted } from '../../base/trace.ts';
import type { UsageTotals } from '../../protocol/database-usage.ts';
import { signalOf } from '../../wire/deadline.ts';
import { expressionOfPattern } from '../name-pattern.ts';
import { textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { type ServersOptions, withJson, withServers } from '../shared-options.ts';

const timeoutMs = 60_000;
const databasesPerPage = 1000;

interface NamedTotals extends UsageTotals {
  readonly name: string;
}

/** Adds `dqlited database usage`. */
export function addUsage(group: Command, terminal: Terminal): void {
  withJson(withServers(group.command('usage'), timeoutMs))
    .description(
      'show how many statements each database has run since its creation, how many rows they returned and changed, and how long they took',
    )
    .argument('[pattern]', 'the databases, where * stands for any text; all by default')
    .action(
      async (
        pattern: string | undefined,
        options: ServersOptions & { readonly json?: boolean },
      ) => {
        const all = await totalsMatching(options, pattern ?? '*');
        if (all.length === 0 && pattern !== undefined)
          throw new Failure(`no database matches "${pattern}"`);
        await print(
          terminal,
          options.json ? `${toJson(all.map((one) => ({ ...one })))}\n` : tableOf(all),
        );
      },
    );
}

/** Reports the totals of a database that has ended, if it has used anything. */
export function sayFinalUsage(terminal: Terminal, name: string, totals: UsageTotals | null): void {
  if (totals === null || totals.statements === 0) return;
  const { executionMs, rowsChanged, rowsReturned, statements } = totals;
  const rows = `${counted(rowsReturned, 'row')} returned, ${rowsChanged} changed`;
  say(
    terminal,
    `final usage of ${name}: ${counted(statements, 'statement')}, ${rows}, ${executionMs} ms`,
  );
}

async function totalsMatching(
  { dial, servers, timeout }: ServersOptions,
  pattern: string,
): Promise<NamedTotals[]> {
  const databases = new Databases(
    new LeaderAccess(servers, dial, signalOf({ timeoutMs: timeout })),
  );
  const expression = expressionOfPattern(pattern);
  const filter = pattern.includes('*') ? { prefix: pattern.split('*')[0] } : { name: pattern };
  const found: NamedTotals[] = [];
  let cursor: string | undefined;
  do {
    const query = { ...filter, cursor, limit: databasesPerPage, skipsTotal: true };
    const page = await databases.usage(query);
    for (const { name, totals } of page.databases) {
      if (!totals) throw new Failure(errorTable.noUsageMeter.message);
      if (expression.test(name)) found.push({ name, ...totals });
    }
    cursor = page.next ?? undefined;
  } while (cursor !== undefined);
  return found;
}

function tableOf(all: readonly NamedTotals[]): string {
  const rows = all.map(({ executionMs, name, rowsChanged, rowsReturned, statements }) => [
    name,
    ...[statements, rowsReturned, rowsChanged].map(String),
    executionMs.toFixed(3),
  ]);
  return textTable(['NAME', 'STATEMENTS', 'ROWS RETURNED', 'ROWS CHANGED', 'EXECUTION MS'], rows);
}

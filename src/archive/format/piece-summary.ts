import type { Term } from '../../base/ids.ts';
import { databaseOf, decodeCommand, isDeltaCommand, timeOf } from '../../protocol/commands.ts';
import { isDeletion } from '../../vfs/page-one.ts';
import type { Run } from './log-run.ts';
import type { LogName } from './names.ts';
import { timeOfEntry } from './stub.ts';

/**
 * What a replay needs in order to pass over a piece without downloading it. Summaries are optional:
 * a piece that has none is read.
 */
export interface PieceSummary extends LogName {
  /** `Run.chain`, in hexadecimal. */
  readonly chain: readonly [before: string, after: string] | undefined;
  readonly terms: readonly [first: Term, last: Term];
  /** The times of the last and of the latest transaction, which differ if the clock has jumped. */
  readonly times: readonly [lastMs: number, maxMs: number] | undefined;
  /** Each name in the entries, and whether its database exists afterwards, if a commit shows that. */
  readonly databases: readonly (readonly [name: string, exists: boolean | null])[];
}

export function summaryOf({ first, last, timeMs }: LogName, { chain, entries }: Run): PieceSummary {
  const databases = new Map<string, boolean | null>();
  let [lastMs, maxMs] = [0, 0];
  for (const entry of entries) {
    lastMs = timeOfEntry(entry) ?? lastMs;
    maxMs = Math.max(maxMs, lastMs);
    const name = entry.type === 'command' ? databaseOf(entry.data) : undefined;
    if (name === undefined) continue;
    databases.set(name, existsAfter(entry.data) ?? databases.get(name) ?? null);
  }
  return {
    first,
    last,
    timeMs,
    chain: chain && [chain.before.toString(16), chain.after.toString(16)],
    terms: [entries[0]?.term as Term, entries.at(-1)?.term as Term],
    times: lastMs === 0 ? undefined : [lastMs, maxMs],
    databases: [...databases],
  };
}

/** Returns undefined if the command completes no transaction. */
function existsAfter(data: Buffer): boolean | undefined {
  if (isDeltaCommand(data)) return true;
  const command = timeOf(data) === undefined ? undefined : decodeCommand(data);
  if (command?.kind === 'frames') return !isDeletion(command.pages);
  return command?.kind === 'part' && command.last ? true : undefined;
}

/**
 * The mutants that no test can kill, because they change nothing observable, or only speed. There
 * is one list for each source directory. An id stays valid until its line is edited.
 *
 *     src/raft/log.ts:
 *       - reason: Both branches give the same result when the two are equal.
 *         0123456789: a > b -> a >= b
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import type { Mutant } from './mutants.ts';

export const survivorsDirectory = 'test/suites/mutation/survivors';

export function recordedSurvivors(): { id: string; file: string; reason?: string }[] {
  const directory = join(import.meta.dirname, 'survivors');
  // With this schema, an id that consists of digits is still a string.
  const read = (name: string) =>
    parse(readFileSync(join(directory, name), 'utf8'), { schema: 'failsafe' }) ?? {};
  return readdirSync(directory)
    .flatMap((name) => Object.entries(read(name)))
    .flatMap(([file, groups]) =>
      groups.flatMap(({ reason, ...faults }) =>
        Object.keys(faults).map((id) => ({ id, file, reason })),
      ),
    );
}

/** Returns entries whose reasons are yet to be filled in. */
export function entriesFor(mutants: readonly Mutant[]): string {
  const entries = {};
  for (const { file, id, fault } of mutants) {
    entries[file] = [...(entries[file] ?? []), new Map([['reason', '']]).set(id, fault)];
  }
  return stringify(entries, { lineWidth: 0, schema: 'failsafe' });
}

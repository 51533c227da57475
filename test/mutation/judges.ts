import { dirname } from 'node:path';
import { isCovered, type Plan, sharedDirectory } from '../plan.ts';

/** Test files that run together to judge a mutant. */
export interface Judge {
  readonly name: string;
  readonly files: readonly string[];
  readonly seconds: number;
}

/**
 * Returns the tests that cover a source file, which CI runs when it changes. The short tests of its
 * own module come first, because they kill most mutants, and then the others, cheapest first.
 */
export function judgesOf(file: string, plans: readonly Plan[], isShortOnly: boolean): Judge[] {
  const judges = new Map<string, Judge>();
  for (const plan of plans) {
    if (!isCovered(plan, file) || plan.kind === 'nightly') continue;
    if (isShortOnly && plan.kind !== 'short') continue;
    // These files fail whenever a line that they patch has changed, whatever the change does.
    if (plan.file.endsWith('/planted-bugs.test.ts')) continue;
    const name = sharedDirectory(plan) ?? plan.file;
    const { files = [], seconds = 0 } = judges.get(name) ?? {};
    judges.set(name, { name, files: [...files, plan.file], seconds: seconds + plan.seconds });
  }
  const own = `${dirname(file).replace(/^src/, 'test')}/`;
  const rank = ({ name, seconds }: Judge): number => (own.startsWith(name) ? 0 : seconds);
  return [...judges.values()].sort((a, b) => rank(a) - rank(b));
}

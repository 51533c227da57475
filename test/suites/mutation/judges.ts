import { isCovered, type Plan, sharedDirectory } from '../../plan.ts';

/** Test files that run together to judge a mutant. */
export interface Judge {
  readonly name: string;
  readonly files: readonly string[];
  readonly seconds: number;
}

/** The directories whose tests call the mutated code in their own process. */
const inProcessDirectories =
  /^test\/(raft|replica|storage|vfs|gateway|sqlite-bridge\/server|cluster\/consensus)\//;

/** Whether a file's tests give the same result on every run. */
export function isSimulation(file: string): boolean {
  return file.startsWith('test/suites/sim/');
}

/** Whether the tests of a file can run again and again in a `CaseProcess`. */
export function judgesInProcess(plan: Plan): boolean {
  if (!canJudge(plan) || plan.traits.size > 0) return false;
  if (isSimulation(plan.file)) return true;
  return plan.kind !== 'long' && inProcessDirectories.test(plan.file);
}

/** The files of planted bugs fail whenever a line that they patch has changed in any way. */
function canJudge({ file, kind }: Plan): boolean {
  return kind !== 'nightly' && !file.endsWith('/planted-bugs.test.ts');
}

/** Returns the other tests that CI runs when a source file changes, cheapest first. */
export function judgesOf(file: string, plans: readonly Plan[]): Judge[] {
  const judges = new Map<string, Judge>();
  for (const plan of plans) {
    if (!isCovered(plan, file) || !canJudge(plan) || judgesInProcess(plan)) continue;
    const name = sharedDirectory(plan) ?? plan.file;
    const { files = [], seconds = 0 } = judges.get(name) ?? {};
    judges.set(name, { name, files: [...files, plan.file], seconds: seconds + plan.seconds });
  }
  return [...judges.values()].sort((a, b) => a.seconds - b.seconds);
}

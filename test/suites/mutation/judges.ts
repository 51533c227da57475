import { type Plan, sharedDirectory } from '../../plan.ts';

/** Test files that run together to judge a mutant. */
export interface Judge {
  readonly name: string;
  readonly files: readonly string[];
}

/** The directories whose tests call the mutated code in their own process. */
const inProcessDirectories =
  /^test\/(raft|replica|storage|vfs|gateway|run\/server|cluster\/consensus)\//;

/** The files in those directories that take too long to run once for every mutant. */
const slowFiles =
  /^test\/(gateway\/(access|bounded-work|moved-suites|same-responses|stopped-in-step|validation)|storage\/(arriving|quick-start|scrub))\.test/;

const clusterTests = [
  'suites/failover',
  'suites/membership',
  'suites/recovery',
  'suites/releases/rolling-upgrade',
  'observe/cluster-conditions',
  'cli/compact.',
  'suites/lifetimes/erasure',
];

/** The tests of real servers that can notice a fault in each module, the likeliest first. */
const serverTests: Record<string, readonly string[]> = {
  raft: ['cluster/consensus', 'suites/serializability', ...clusterTests, 'suites/mixed'],
  replica: ['suites/serializability', ...clusterTests, 'suites/durability', 'undo'],
  storage: ['suites/durability', 'suites/releases/stored-data', ...clusterTests, 'suites/mixed'],
};

/** Whether a file's tests give the same result on every run. */
export function isSimulation(file: string): boolean {
  return file.startsWith('test/suites/sim/');
}

/** Whether the tests of a file can run again and again in a `CaseProcess`. */
export function judgesInProcess(plan: Plan): boolean {
  if (!canJudge(plan) || plan.traits.size > 0) return false;
  if (isSimulation(plan.file)) return true;
  return inProcessDirectories.test(plan.file) && !slowFiles.test(plan.file);
}

/** The files of planted bugs fail whenever a line that they patch has changed in any way. */
function canJudge({ file, kind }: Plan): boolean {
  return kind !== 'nightly' && !file.endsWith('/planted-bugs.test.ts');
}

/** Returns the other tests that can notice a fault in a source file, those of its module first. */
export function judgesOf(file: string, plans: readonly Plan[]): Judge[] {
  const module = file.split('/')[1] ?? '';
  const judges = new Map<string, string[]>();
  for (const prefix of [`${module}/`, ...(serverTests[module] ?? [])]) {
    for (const plan of plans) {
      if (!plan.file.startsWith(`test/${prefix}`) || !canJudge(plan) || judgesInProcess(plan))
        continue;
      const name = sharedDirectory(plan) ?? plan.file;
      judges.set(name, [...(judges.get(name) ?? []), plan.file]);
    }
  }
  return [...judges].map(([name, files]) => ({ name, files }));
}

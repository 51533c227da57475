import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { shellWord } from '../../src/base/shell-word.ts';
import type { CommandOf, Condition, ConditionName } from '../../src/observe/condition-table.ts';
import { askControl } from '../../src/observe/control.ts';
import { dqlited } from './command-line.ts';
import { program } from './daemon.ts';
import { until } from './until.ts';

/** The operator's shell: its working directory, and its variables as `NAME=VALUE`. */
interface Shell {
  readonly cwd?: string;
  readonly variables?: readonly string[];
}

/** Runs the advised command, and returns all of its output. Rejects unless the command succeeds. */
type Run = (shell?: Shell) => Promise<string>;

/** Runs a command line that dqlited has printed, in a shell and without changing it. */
export async function runAsPrinted(
  line: string,
  { cwd, variables = [] }: Shell = {},
): Promise<string> {
  const script = `dqlited() { ${shellWord(program)} "$@"; }\n${line}`;
  const args = [...variables, 'sh', '-c', script];
  const { stderr, stdout } = await promisify(execFile)('env', args, { cwd });
  return stdout + stderr;
}

/**
 * Waits for a condition, runs the command that `dqlited status` prints for it, and waits until the
 * condition has ended. test/observe/conditions.test.ts demands a call for each command in the table
 * of conditions, and finds it only if `name` and `command` are literals.
 * @param steps does what the advice says besides running the command
 */
export async function followAdvice<N extends ConditionName>(
  name: N,
  command: CommandOf<N>,
  { directory }: { readonly directory: string },
  steps: (run: Run) => Promise<unknown> = (run) => run(),
): Promise<void> {
  const find = async (): Promise<Condition | undefined> => {
    const { conditions } = await askControl(directory, 'overview', 30_000);
    return conditions?.find((one) => one.name === name);
  };
  const pattern = new RegExp(`(?<=\`)dqlited ${command}\\b[^\`]*`);
  let [next, line]: (string | undefined)[] = [];
  await until(
    async () => {
      next = (await find())?.next;
      const advised = next?.match(pattern)?.[0];
      if (advised === undefined) return false;
      // The command line appends the options that lead to this cluster.
      const { out } = await dqlited(['status', '--data-dir', directory]);
      line = out.split('`').find((part) => part.startsWith(advised));
      return line !== undefined;
    },
    () => `${name} advises \`dqlited ${command}\`, but its advice is: ${next}`,
  );
  let hasRun = false;
  await steps((shell) => {
    hasRun = true;
    return runAsPrinted(String(line), shell);
  });
  if (!hasRun) throw new Error(`the test has not run ${line}`);
  await until(
    async () => (await find()) === undefined,
    () => `${name} ends after ${line}`,
  );
}

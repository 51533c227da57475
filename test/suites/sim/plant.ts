import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Plantable } from './planted-bug.ts';

const root = join(import.meta.dirname, '../../..');

const compiler = (await import(join(root, 'scripts/runner/compile-tests.mjs'))) as {
  compileTests(): Promise<void>;
  compileVariant(path: string, source: string): Promise<string>;
  compiledPath(path: string, tree: string): string;
};
let compiling: Promise<void> | undefined;

/**
 * Returns the source code with the bug applied.
 * @throws Error unless each `find` string occurs exactly once
 */
export function planted({ file, patches }: Plantable): string {
  let source = readFileSync(join(root, file), 'utf8');
  for (const { find, replace } of patches) {
    const count = source.split(find).length - 1;
    if (count !== 1) throw new Error(`${file} must hold this once, not ${count} times: ${find}`);
    source = source.replace(find, () => replace);
  }
  return source;
}

/** The exit code and output of a program with a planted bug. */
export interface PlantedRun {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/**
 * Runs the TypeScript file `program` in a new process, with the bug planted in all its threads. The
 * source tree is not modified.
 */
export async function runPlanted(
  bug: Plantable,
  program: string,
  { args = [], variables = [] }: { args?: readonly string[]; variables?: readonly string[] } = {},
): Promise<PlantedRun> {
  compiling ??= compiler.compileTests();
  await compiling;
  const tree = await compiler.compileVariant(bug.file, planted(bug));
  try {
    const command = [...variables, process.execPath, compiler.compiledPath(program, tree), ...args];
    const child = spawn('env', command, { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] });
    const [out, err] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    return { code: child.exitCode, out, err };
  } finally {
    rmSync(tree, { recursive: true });
  }
}

/** Returns the names of the failed tests and assertions in a TAP report. */
export function failuresIn(report: string): string[] {
  return [...report.matchAll(/^ *not ok \d+ - (.*?)(?: # time=.*)?$/gm)].map(
    ([, name = '']) => name,
  );
}

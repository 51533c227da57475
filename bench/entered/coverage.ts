import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { SourceMap } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { until } from '../../test/support/until.ts';

/** A function in the sources. */
export interface SourceFunction {
  readonly file: string;
  readonly line: number;
  readonly name: string;
}

/** The main thread and the Raft thread. */
const threadCount = 2;

/** Returns the calls that the threads with probe.cjs have made since the last time. */
export async function takeCoverage(
  directory: string,
  label: string,
): Promise<Profiler.ScriptCoverage[]> {
  writeFileSync(join(directory, `take-${label}`), '');
  const replies = (): string[] =>
    readdirSync(directory).filter((name) => name.startsWith(`${label}-`) && name.endsWith('.json'));
  await until(
    () => replies().length >= threadCount,
    () => 'the main thread and the Raft thread report their coverage',
  );
  return replies().flatMap((name) => JSON.parse(readFileSync(join(directory, name), 'utf8')));
}

/** Returns the functions in src/ that a thread has called at least `minCalls` times. */
export function calledFunctions(
  scripts: readonly Profiler.ScriptCoverage[],
  minCalls: number,
): SourceFunction[] {
  const found: SourceFunction[] = [];
  for (const { url, functions } of scripts) {
    const called = functions.filter(({ ranges }) => (ranges[0]?.count ?? 0) >= minCalls);
    if (called.length === 0 || !url.includes('/dist/js/')) continue;
    const path = url.startsWith('file:') ? fileURLToPath(url) : url;
    // The loader is not compiled from the sources.
    if (!existsSync(`${path}.map`)) continue;
    const code = readFileSync(path, 'latin1');
    const map = new SourceMap(JSON.parse(readFileSync(`${path}.map`, 'utf8')));
    for (const { functionName, ranges } of called) {
      const lines = code.slice(0, ranges[0]?.startOffset).split('\n');
      const entry = map.findEntry(lines.length - 1, lines.at(-1)?.length ?? 0);
      if (!('originalSource' in entry)) continue;
      const file = entry.originalSource.replace(/^(\.\.\/)+/, '');
      if (!file.startsWith('src/')) continue;
      found.push({ file, line: entry.originalLine + 1, name: functionName || '(anonymous)' });
    }
  }
  return found;
}

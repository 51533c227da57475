/** Generates mutants, which are small faults in a source file, with Stryker's instrumenter. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { transformSync } from 'esbuild';
import { nodePackages } from '../interop/tools.ts';
import { digestOf, readCache, writeCache } from './cache.ts';

export interface Mutant {
  /** Depends on the file, the fault and the text of its line, but not on the line's number. */
  readonly id: string;
  readonly file: string;
  readonly firstLine: number;
  readonly lastLine: number;
  /** The fault, as `BEFORE -> AFTER`. */
  readonly fault: string;
  /** Returns the text of the file with the fault. */
  source(): string;
}

/** A source file in which each mutant can be turned on while the code runs. */
export interface Instrumented {
  readonly file: string;
  readonly mutants: readonly Mutant[];
  /** Returns the text, in which the mutants have the numbers from `first` on (see `Switches`). */
  source(first: number): string;
}

/** Most strings are messages, and the type checker guards those that name a state or a kind. */
const excludedMutations = ['StringLiteral'];
/** No test of correct code can miss an assertion, and log lines keep no data safe. */
const ignoredCalls = /^assert$|\b(trace|logger\.\w+)$/;
/** The replacements that may bind less tightly than the expression that they replace. */
const needParentheses = ['LogicalOperator', 'ArithmeticOperator', 'EqualityOperator'];
const maxShownLength = 70;

/** Finds all mutants of a file with this text. */
export async function instrument(file: string, text: string): Promise<Instrumented> {
  const key = digestOf(text, readFileSync(import.meta.filename));
  let found = readCache(file);
  if (found?.key !== key) found = writeCache(file, { key, ...(await runStryker(file, text)) });
  const lines = text.split('\n');
  const offsetOf = ({ line, column }) =>
    lines.slice(0, line).reduce((sum, { length }) => sum + length + 1, column);
  const occurrences = new Map<string, number>();
  const mutants = found.mutants.map(({ location, mutatorName, replacement }) => {
    const [start, end] = [offsetOf(location.start), offsetOf(location.end)];
    const before = text.slice(start, end);
    const after = needParentheses.includes(mutatorName) ? `(${replacement})` : replacement;
    const key = [file, lines[location.start.line], before, replacement].map(oneLine).join('\n');
    const occurrence = (occurrences.get(key) ?? 0) + 1;
    occurrences.set(key, occurrence);
    return {
      id: createHash('sha1').update(`${key}\n${occurrence}`).digest('hex').slice(0, 10),
      file,
      firstLine: location.start.line + 1,
      lastLine: location.end.line + 1,
      fault: `${shown(before)} -> ${shown(replacement)}`,
      source: () => text.slice(0, start) + after + text.slice(end),
    };
  });
  return { file, mutants, source: (first) => withSwitches(found, first) };
}

/** Replaces the calls of Stryker's helpers with plain accesses, which are several times faster. */
function withSwitches({ code, mutants }, first: number): string {
  const numbers = new Map(mutants.map(({ id }, at) => [id, first + at]));
  const reach = (id: string): string => `switches.reached[${numbers.get(id)}] = `;
  const switched = code
    .replace(
      /stryMutAct_9fa48\("(\d+)"\)/g,
      (_, id) => `(switches.active === ${numbers.get(id)} && switches.hit())`,
    )
    .replace(
      /stryCov_9fa48\(("[^)]+")\)/g,
      (_, ids) => `(${ids.match(/\d+/g).map(reach).join('')}1)`,
    );
  // Other threads run the code without mutants.
  return `const switches = globalThis.mutantSwitches ?? { reached: [] };\n${switched}`;
}

/** The first call installs the instrumenter. */
async function runStryker(file: string, text: string) {
  instrumenter ??= loadInstrumenter();
  const shouldIgnore = ({ node: { type, callee } }) =>
    type.endsWith('CallExpression') && ignoredCalls.test(text.slice(callee.start, callee.end))
      ? 'ignored'
      : undefined;
  const options = { plugins: null, excludedMutations, ignorers: [{ shouldIgnore }] };
  const input = [{ name: file, content: text, mutate: true }];
  const { files, mutants } = await (await instrumenter).instrument(input, options);
  return { code: files[0].content, mutants: mutants.filter(({ status }) => status !== 'Ignored') };
}

/** Draws a sample. An edit elsewhere in the code leaves the rest of a seed's sample as it is. */
export function sampleOf(mutants: readonly Mutant[], seed: number, count: number): Mutant[] {
  if (count >= mutants.length) return [...mutants];
  const lotOf = ({ id }: Mutant) => createHash('sha1').update(`${seed} ${id}`).digest('hex');
  const drawn = mutants.map((mutant) => ({ mutant, lot: lotOf(mutant) }));
  const sample: Mutant[] = [];
  for (const { mutant } of drawn.sort((a, b) => (a.lot < b.lot ? -1 : 1))) {
    if (sample.length < count && compiles(mutant)) sample.push(mutant);
  }
  return sample;
}

function compiles(mutant: Mutant): boolean {
  try {
    transformSync(mutant.source(), { loader: 'ts' });
    return true;
  } catch {
    return false;
  }
}

let instrumenter: ReturnType<typeof loadInstrumenter> | undefined;

async function loadInstrumenter() {
  const packages = nodePackages(import.meta.dirname);
  if (packages.missing !== undefined)
    throw new Error(`cannot install Stryker: ${packages.missing}`);
  const { resolve } = createRequire(join(packages.command, 'package.json'));
  const path = resolve('@stryker-mutator/instrumenter');
  const { Instrumenter } = await import(pathToFileURL(path).href);
  const ignore = () => false;
  return new Instrumenter({ debug: ignore, info: ignore, warn: ignore, isDebugEnabled: ignore });
}

function oneLine(text = ''): string {
  return text.replace(/\s+/g, ' ').trim();
}

function shown(code: string): string {
  const line = oneLine(code);
  return line.length > maxShownLength ? `${line.slice(0, maxShownLength)}...` : line;
}

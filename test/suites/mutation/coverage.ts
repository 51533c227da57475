/** Records which mutants each in-process test reaches, and keeps that until its file changes. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { digestOf, readCache, writeCache } from './cache.ts';
import { type Case, type CaseProcess, noMutant } from './case-process.ts';
import type { Instrumented, Mutant } from './mutants.ts';

const root = join(import.meta.dirname, '../../..');
/** Stands in for the time of a test that has not run yet. */
const unknownMs = 4000;

interface RecordedCase extends Case {
  /** A 1 or a 0 for each of the recording's `ids`. */
  readonly reached: string;
}

interface Recording {
  /** The digests of the test file, and of the scripts and helpers beside it. */
  readonly own: string;
  readonly helpers: string;
  /** The mutants that existed at the time. */
  readonly ids: readonly string[];
  readonly cases: readonly RecordedCase[];
}

/** A stale recording can let a mutant survive, but cannot kill one. */
export class Coverage {
  readonly #sources: readonly Instrumented[];
  readonly #ids: readonly string[];
  readonly #recordings: { cases: readonly RecordedCase[]; positions: Map<string, number> }[] = [];
  /** Most recordings share their list of ids, and so its index. */
  readonly #positions = new Map<string, Map<string, number>>();
  readonly #helpers = new Map<string, string>();

  constructor(sources: readonly Instrumented[]) {
    this.#sources = sources;
    this.#ids = sources.flatMap(({ mutants }) => mutants.map(({ id }) => id));
  }

  /** Adds a test file, and returns a message for each test that fails without a mutant. */
  async add(file: string, runner: CaseProcess, refresh: boolean): Promise<string[]> {
    const own = digestOf(readFileSync(join(root, file)));
    const helpers = this.#helpersDigest(dirname(file));
    const known: Recording | undefined = refresh ? undefined : readCache(file);
    if (known?.own === own && known.helpers === helpers) {
      this.#keep(known);
      return [];
    }
    const { names = [], failure } = await runner.list(file);
    const problems = failure === undefined ? [] : [`${file}: ${failure}`];
    // A helper may define more tests, but those that the file had still reach the same code.
    const kept = known?.own === own ? known.cases.filter(({ name }) => names.includes(name)) : [];
    const ids = kept.length > 0 ? known.ids : this.#ids;
    const cases = [...kept];
    for (const name of names.filter((name) => !kept.some((one) => one.name === name))) {
      const answer = await runner.run({ file, name, ms: unknownMs }, noMutant, true);
      if (answer.failure !== undefined) {
        problems.push(`${file}: ${name} (${answer.failure})`);
        runner.end();
        continue;
      }
      const positions = this.#positionsOf(this.#ids);
      const reached = ids.map((id) => answer.reached[positions.get(id)] ?? '0').join('');
      cases.push({ file, name, ms: Math.max(1, answer.ms), reached });
    }
    this.#keep(writeCache(file, { own, helpers, ids, cases }));
    return problems;
  }

  /**
   * Returns the tests that reach a mutant.
   * @param isAnywhere whether to take every test that reaches its file. This also applies where a
   * recording is older than the mutant's line
   */
  casesReaching({ id, file }: Mutant, isAnywhere = false): Case[] {
    const { mutants } = this.#sources.find((source) => source.file === file);
    return this.#recordings.flatMap(({ cases, positions }) => {
      const ids = positions.has(id) && !isAnywhere ? [id] : mutants.map((mutant) => mutant.id);
      const wanted = ids.map((one) => positions.get(one));
      return cases.filter(({ reached }) => wanted.some((at) => reached[at] === '1'));
    });
  }

  #keep({ cases, ids }: Recording): void {
    this.#recordings.push({ cases, positions: this.#positionsOf(ids) });
  }

  #positionsOf(ids: readonly string[]): Map<string, number> {
    const key = ids.join('');
    if (!this.#positions.has(key)) this.#positions.set(key, new Map(ids.map((id, at) => [id, at])));
    return this.#positions.get(key);
  }

  #helpersDigest(directory: string): string {
    if (!this.#helpers.has(directory)) {
      const paths = readdirSync(join(root, directory), { recursive: true })
        .filter((name) => !name.endsWith('.test.ts'))
        .map((name) => join(root, directory, name))
        .filter((path) => statSync(path).isFile());
      this.#helpers.set(directory, digestOf(...paths.sort().map((path) => readFileSync(path))));
    }
    return this.#helpers.get(directory);
  }
}

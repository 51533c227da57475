import { type ChildProcess, fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { compiledPath } from '../../../scripts/runner/compile-tests.mjs';

/** A top-level test of a file. */
export interface Case {
  readonly file: string;
  readonly name: string;
  /** How long it takes without a mutant. */
  readonly ms: number;
}

export interface Answer {
  readonly failure?: string;
  /** Whether the test was stopped for taking too long. */
  readonly isLate?: boolean;
  /** A 1 or a 0 for each mutant. */
  readonly reached?: string;
  readonly names?: readonly string[];
  readonly ms: number;
}

export const noMutant = -1;
const loadLimitMs = 30_000;
const pollMs = 100;

/** A process that runs single cases on instrumented code. It is started again after a crash. */
export class CaseProcess {
  readonly #tree: string;
  readonly #args: readonly string[];
  readonly #loaded = new Set<string>();
  #child: ChildProcess | undefined;

  /** @param first the mutant that is active while modules load */
  constructor(tree: string, mutantCount: number, first = noMutant) {
    this.#tree = tree;
    this.#args = [String(mutantCount), String(first)];
    process.on('exit', this.end);
  }

  load(files: readonly string[]): Promise<Answer> {
    return this.#ask({ kind: 'load', modules: files.map((file) => this.#url(file)) }, loadLimitMs);
  }

  async list(file: string): Promise<Answer> {
    const answer = await this.#ask({ kind: 'list', module: this.#url(file) }, loadLimitMs);
    if (answer.failure === undefined) this.#loaded.add(file);
    return answer;
  }

  async run({ file, name, ms }: Case, mutant: number, isRecording = false): Promise<Answer> {
    const listed = this.#loaded.has(file) ? undefined : await this.list(file);
    if (listed?.failure !== undefined) return listed;
    const limitMs = 500 + 4 * ms;
    const request = { kind: 'run', module: this.#url(file), name, mutant, limitMs, isRecording };
    return this.#ask(request, 2 * limitMs + 1000);
  }

  /** Discards whatever state the tests have left behind. */
  readonly end = (): void => {
    this.#child?.kill('SIGKILL');
    this.#child = undefined;
    this.#loaded.clear();
  };

  close(): void {
    this.end();
    process.off('exit', this.end);
  }

  #ask(request: object, limitMs: number): Promise<Answer> {
    this.#child ??= this.#start();
    const child = this.#child;
    const startedAt = ownTimeMs(child);
    return new Promise((resolve) => {
      const settle = (answer: Omit<Answer, 'ms'>): void => {
        clearInterval(timer);
        child.off('message', receive).off('exit', abandon);
        resolve({ ...answer, ms: ownTimeMs(child) - startedAt });
      };
      // Libraries that the tests load may send messages of their own.
      const receive = ({ answer }): void => answer && settle(answer);
      const abandon = (): void => {
        const ending = child.signalCode ?? child.exitCode;
        this.end();
        settle({ failure: ending === null ? 'it hangs' : `it ends with ${ending}`, isLate: true });
      };
      const timer = setInterval(() => ownTimeMs(child) - startedAt > limitMs && abandon(), pollMs);
      child.on('message', receive).on('exit', abandon);
      child.send(request, (error) => error && abandon());
    });
  }

  #start(): ChildProcess {
    // biome-ignore lint/style/noProcessEnv: the tests inherit the environment
    const env = { ...process.env, CI: '1', NIGHTLY: '', NODE_EXTRA_CA_CERTS: undefined };
    return fork(compiledPath('test/suites/mutation/case-runner.ts', this.#tree), this.#args, {
      cwd: join(import.meta.dirname, '../../..'),
      // Each case has its own time limit. tap's would end the whole process after 30 seconds.
      env: { ...env, AWS_EC2_METADATA_DISABLED: 'true', TAP_TIMEOUT: '0' },
      execArgv: ['--max-old-space-size=1024'],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
  }

  #url(file: string): string {
    return pathToFileURL(compiledPath(file, this.#tree)).href;
  }
}

/** A clock that stands still while a process waits for a CPU, so that load kills no mutant. */
function ownTimeMs({ pid }: ChildProcess): number {
  try {
    const [, waitedNs] = readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ');
    return performance.now() - Number(waitedNs) / 1e6;
  } catch {
    return performance.now();
  }
}

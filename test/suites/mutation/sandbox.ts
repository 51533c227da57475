import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, relative } from 'node:path';
import { directoryUntilExit } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { toolCache } from '../../support/tool-cache.ts';
import type { Mutant } from './mutants.ts';

const root = join(import.meta.dirname, '../../..');

/** Does all the work that the test runner would do before its first test. */
const buildScript = `
  await (await import('./scripts/setup.mjs')).setUpOrExit();
  await (await import('./scripts/runner/compile-tests.mjs')).compileTests();`;

/** The time that a runner gets to stop its tests, before it is killed itself. */
const stopTimeoutMs = 5000;

/**
 * A temporary copy of the working tree, in which mutants are built and tested. It shares the
 * installed packages and tools with the working tree, but none of what is built from the sources.
 */
export class Sandbox {
  readonly #directory = directoryUntilExit();
  #original: { readonly path: string; readonly text: string } | undefined;
  #stopRunner = (): void => {};

  constructor() {
    const git = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' });
    const sources = git('ls-files', '-z', '--cached', '--others', '--exclude-standard').split('\0');
    const addon = readdirSync(join(root, 'native-aio'))
      .filter((name) => /\.(node|so|bin|addon-stamp)$/.test(name))
      .map((name) => `native-aio/${name}`);
    // The links in @dqlited are relative, so their copies lead to the sandbox's own packages.
    for (const path of [...sources, ...addon, 'node_modules/@dqlited']) {
      if (path === '' || !existsSync(join(root, path))) continue;
      const options = { recursive: true, verbatimSymlinks: true };
      cpSync(join(root, path), join(this.#directory, path), options);
    }
    for (const path of ['node_modules', relative(root, toolCache)]) this.#linkEntries(path);
    // Some tests build earlier releases from the history.
    writeFileSync(
      join(this.#directory, '.git'),
      `gitdir: ${git('rev-parse', '--absolute-git-dir')}`,
    );
    process.prependListener('exit', () => this.#stopRunner());
  }

  /** Links the entries and not the directory, so that new entries stay in the sandbox. */
  #linkEntries(path: string): void {
    mkdirSync(join(this.#directory, path), { recursive: true });
    for (const name of readdirSync(join(root, path))) {
      const link = join(this.#directory, path, name);
      if (name !== '.cache' && !existsSync(link)) symlinkSync(join(root, path, name), link);
    }
  }

  /** Removes the previous mutant, and applies this one, if any. */
  apply(mutant: Mutant | undefined): void {
    if (this.#original) writeFileSync(this.#original.path, this.#original.text);
    this.#original = undefined;
    if (mutant === undefined) return;
    const path = join(this.#directory, mutant.file);
    this.#original = { path, text: readFileSync(path, 'utf8') };
    writeFileSync(path, mutant.source());
  }

  /**
   * Runs test files as CI does, up to the first failure. The time limit starts after the build.
   * @returns what failed, or undefined if all tests passed
   * @throws Error if the build fails, which says nothing about the tests
   */
  async failureOf(files: readonly string[], timeoutMs: number): Promise<string | undefined> {
    const build = await this.#run(['--input-type=module', '--eval', buildScript]);
    if (build.code !== 0) throw new Error(`the build failed:\n${build.output}`);
    const { code, output, isLate } = await this.#run(['scripts/test.mjs', ...files], timeoutMs);
    if (isLate) return `no result in ${timeoutMs / 1000} s`;
    if (code === 0) return undefined;
    const found =
      /^\s*not ok \d+ - (.*?)(?: # time=.*)?$/m.exec(output) ?? /\w*Error\b.*/.exec(output);
    return found?.at(-1) ?? output.trim().split('\n').at(-1);
  }

  async #run(args: readonly string[], timeoutMs?: number) {
    const variables = ['CI=1', 'NIGHTLY=', 'TAP_BAIL=1', 'AWS_EC2_METADATA_DISABLED=true'];
    const child = spawn(...outside('env', [...variables, process.execPath, ...args]), {
      cwd: this.#directory,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (bytes) => {
        output += bytes;
      });
    }
    this.#stopRunner = () => {
      child.kill('SIGTERM');
      setTimeout(() => child.kill('SIGKILL'), stopTimeoutMs).unref();
    };
    const timer = timeoutMs && setTimeout(this.#stopRunner, timeoutMs);
    const [code] = await once(child, 'close');
    clearTimeout(timer);
    return { code, output, isLate: child.killed };
  }
}

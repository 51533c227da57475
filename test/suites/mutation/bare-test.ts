/**
 * Runs a test with tap's assertions, but without its reports and its async hooks. Those take most of
 * a small test's time, and keep memory for every test that a process has run.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
// biome-ignore lint/correctness/noUnresolvedImports: compiled tests get a bundle of tap that has it
import { t as root, setDefaultTest } from 'tap';

const ignore = (): void => {};
/** The plugins that provide `t.equal` and its kin, and `t.capture`. */
const plugins = root.plugins.filter((plugin) => /Assertions|Interceptor/.test(String(plugin)));
root.hookDomain.destroy();

/** Returns the name and the further arguments of each top-level test in a file. */
export async function testsOf(module: string): Promise<Map<string, unknown[]>> {
  const tests = new Map<string, unknown[]>();
  const test = async (name: string, ...args: unknown[]) => void tests.set(name, args);
  setDefaultTest({ test, setTimeout: ignore, teardown: ignore, comment: ignore });
  await import(module);
  return tests;
}

/** Runs a test, and calls `fail` for each failure. */
export async function runTest(name: string, args: unknown[], fail: (why: string) => void) {
  if (args.length > 1 && args[0].skip) return;
  const teardowns: (() => unknown)[] = [];
  const pending: Promise<unknown>[] = [];
  let isPassing = true;
  let end = ignore;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const t = {
    name,
    end,
    comment: ignore,
    setTimeout: ignore,
    pluginLoaded: () => true,
    pass: () => true,
    passing: () => isPassing,
    fail(message: string) {
      isPassing = false;
      fail(message || 'it fails');
      return false;
    },
    waitOn: (promise: Promise<unknown>) => pending.push(promise),
    teardown: (step: () => unknown) => teardowns.push(step),
    test(name: string, ...args: unknown[]) {
      pending.push(Promise.all(pending).then(() => runTest(name, args, t.fail)));
      return pending.at(-1);
    },
    testdir(content = {}) {
      const directory = mkdtempSync(join(tmpdir(), 'dqlited-mutant-'));
      teardowns.push(() => rmSync(directory, { recursive: true, force: true }));
      fill(directory, content);
      return directory;
    },
  };
  Object.assign(t, { t });
  for (const methods of plugins.map((plugin) => plugin(t, {}))) {
    for (const key of Object.getOwnPropertyNames(Object.getPrototypeOf(methods))) {
      t[key] ??= methods[key].bind(methods);
    }
  }
  // Helpers may assert through the imported `t`.
  setDefaultTest(t);
  try {
    await (args.at(-1)(t) ?? ended);
    await Promise.all(pending);
  } catch (error) {
    t.fail(String(error));
  }
  for (const step of teardowns.reverse()) await step();
}

function fill(directory: string, content: object): void {
  mkdirSync(directory, { recursive: true });
  for (const [name, inner] of Object.entries(content)) {
    if (typeof inner === 'string') writeFileSync(join(directory, name), inner);
    else fill(join(directory, name), inner);
  }
}

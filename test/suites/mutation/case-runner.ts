/**
 * The program of a `CaseProcess`. It runs from the tree of instrumented files, and answers one
 * request at a time. A case is a top-level test of a file.
 */
// biome-ignore lint/correctness/noUnresolvedImports: compiled tests get a bundle of tap that has it
import { setDefaultTest, Test } from 'tap';

/** What instrumented code consults. Mutants are known by their numbers. */
interface Switches {
  active: number;
  readonly reached: Uint8Array;
  /** Called whenever the active mutant is reached. It ends a loop that the mutant made endless. */
  hit(): true;
}

const hitsPerCheck = 64;
const [count, first] = process.argv.splice(2).map(Number);
const files = new Map<string, Map<string, unknown[]>>();
let hits = 0;
let deadlineMs = Number.POSITIVE_INFINITY;
let isLate = false;
let fail = (_reason: string): void => {};

const switches: Switches = {
  active: first,
  reached: new Uint8Array(count),
  hit() {
    if (++hits % hitsPerCheck === 0) isLate ||= cpuMs() > deadlineMs;
    if (isLate) throw new Error('the mutant runs for too long');
    return true;
  },
};
globalThis.mutantSwitches = switches;

const requests = {
  /** Loads modules, and tells which mutants that reaches. */
  async load({ modules }) {
    for (const module of modules) await import(module);
    return { reached: switches.reached.join('') };
  },
  async list({ module }) {
    return { names: [...(await casesOf(module)).keys()] };
  },
  async run({ module, name, mutant, limitMs, isRecording }) {
    const args = (await casesOf(module)).get(name);
    if (args === undefined) return { failure: 'the test no longer exists' };
    switches.reached.fill(0);
    switches.active = mutant;
    deadlineMs = cpuMs() + limitMs;
    const failure = await failureOf(name, args);
    return { failure, reached: isRecording ? switches.reached.join('') : undefined };
  },
};

process.on('message', async (request) => {
  // Without the channel, a test that waits for something that cannot happen empties the event loop.
  process.channel.unref();
  const answer = await new Promise((resolve) => {
    fail = (failure) => resolve({ failure });
    requests[request.kind](request).then(resolve, (error) => fail(String(error)));
  });
  process.channel.ref();
  process.send({ ...answer, isLate });
  [switches.active, deadlineMs, isLate] = [first, Number.POSITIVE_INFINITY, false];
});
process.on('beforeExit', () => fail('it waits forever'));
process.on('uncaughtException', (error) => fail(String(error)));
process.on('disconnect', () => process.exit());

/** Imports a test file with a stand-in for `t`, which collects the tests instead of running them. */
async function casesOf(module: string): Promise<Map<string, unknown[]>> {
  if (!files.has(module)) {
    const cases = new Map<string, unknown[]>();
    const ignore = (): void => {};
    const test = async (name: string, ...args: unknown[]) => void cases.set(name, args);
    setDefaultTest({ test, setTimeout: ignore, teardown: ignore, comment: ignore });
    await import(module);
    files.set(module, cases);
  }
  return files.get(module);
}

async function failureOf(name: string, args: readonly unknown[]): Promise<string | undefined> {
  const parent = new Test({ name: `case ${process.pid}`, timeout: 0, diagnostic: false });
  parent.stream.resume();
  const options = { ...(args.length > 1 ? args[0] : {}), timeout: 0, diagnostic: false };
  await parent.test(name, options, args.at(-1));
  return parent.passing() ? undefined : 'it fails';
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

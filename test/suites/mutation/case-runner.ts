/**
 * The program of a `CaseProcess`. It runs from the tree of instrumented files, and answers one
 * request at a time. A case is a top-level test of a file.
 */
import { runTest, testsOf } from './bare-test.ts';

/** The switches that instrumented code reads. Mutants are known by their numbers. */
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
let hasFailed = false;
let fail = (_reason: string): void => {};

const switches: Switches = {
  active: first,
  reached: new Uint8Array(count),
  hit() {
    if (++hits % hitsPerCheck === 0) isLate ||= cpuMs() > deadlineMs;
    if (isLate || hasFailed) throw new Error('the mutant runs for too long');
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
    let failure: string | undefined;
    await runTest(name, args, (why) => {
      failure ??= why;
      // Nothing more is to be learned, so the mutant's next hit ends the test.
      hasFailed = true;
    });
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
  process.send({ answer: { ...answer, isLate } });
  [switches.active, deadlineMs] = [first, Number.POSITIVE_INFINITY];
  [isLate, hasFailed] = [false, false];
});
process.on('beforeExit', () => fail('it waits forever'));
for (const event of ['uncaughtException', 'unhandledRejection']) {
  // The simulator has a listener of its own, and may expect the error.
  process.on(event, (error) => process.listenerCount(event) === 1 && fail(String(error)));
}
process.on('disconnect', () => process.exit());

async function casesOf(module: string): Promise<Map<string, unknown[]>> {
  if (!files.has(module)) files.set(module, await testsOf(module));
  return files.get(module);
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

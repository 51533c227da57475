import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { DqliteError } from '../../src/base/errors.ts';
import { instantiateSqliteWasm } from '../../src/sql/engines/sqlite-wasm.ts';
import { WasmEngine } from '../../src/sql/engines/wasm-engine.ts';
import { extensions } from '../../src/sql-extensions/extensions.ts';
import { statementFingerprint } from '../../src/statistics/normalize/fingerprint.ts';
import { undoRecorder as recorder } from '../../src/undo/recording/recorder.ts';
import { counterAt, countingModule } from '../support/counting-module.ts';
import { Harness } from './harness.ts';

/** How many loop iterations make a millisecond on the harness's clock. */
const iterationsPerMs = 200_000;

const file = createRequire(import.meta.url).resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
const module = countingModule(readFileSync(file));
const host = {
  wallClockMs: () => 0,
  randomBytes: (target) => target.fill(7),
  sha256: (pieces) =>
    createHash('sha256')
      .update(Buffer.concat([...pieces]))
      .digest(),
};

/** A server with the default limits, whose clock is driven by SQLite's work on the main thread. */
export function countedHarness() {
  const build = instantiateSqliteWasm(module, host);
  const iterations = () => Number(build.memory.view.getBigUint64(counterAt, true));
  // Each reading also takes a little time, which stands for the functions written in JavaScript.
  let readings = 0;
  const now = () => iterations() / iterationsPerMs + 0.01 * readings++;
  const engine = new WasmEngine(build, {
    host,
    limits: { now },
    extensions,
    statementFingerprint,
    recorder,
  });
  const harness = new Harness({
    moving: 'long',
    limits: { budgetMs: 3 },
    wrapEngine: () => engine,
  });
  const { clock, pool } = harness;
  const [run, virtualNow] = [pool.run.bind(pool), clock.now.bind(clock)];

  /**
   * Returns the response to a request, the main thread's work, and whether the request reached an
   * SQL thread. It fails there, so that the test need not wait for it.
   */
  async function measure(request) {
    let moved = false;
    pool.run = () => {
      moved = true;
      throw DqliteError.of('threadsBusy');
    };
    const [before, start] = [iterations(), now()];
    clock.now = () => virtualNow() + now() - start;
    const response = await request();
    const work = iterations() - before;
    pool.run = run;
    clock.now = virtualNow;
    // Let the time budget recover.
    await harness.advance(200);
    return { response, work, moved };
  }
  return { harness, measure };
}

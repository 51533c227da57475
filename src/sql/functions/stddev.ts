import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { Arguments, Calls } from './call.ts';

/** Three floats in memory that SQLite keeps for each group: the count, the mean, and the sum of squared deviations. */
const stateLayout = { countAt: 0, meanAt: 8, squaresAt: 16, bytes: 24 } as const;

/** The aggregate and window function `stddev(x)`: the standard deviation of a sample, by Welford's method. */
export class StandardDeviation {
  readonly #calls: Calls;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** A row enters the group (1), or leaves the window (-1). */
  change(context: number, args: Arguments, direction: 1 | -1): void {
    if (args.isNull(0)) return;
    const { api, core } = this.#calls;
    const value = args.float(0);
    const state = api.sqlite3_aggregate_context(context, stateLayout.bytes) >>> 0;
    if (state === 0) {
      api.sqlite3_result_error_code(context, resultCode.noMemory);
      return;
    }
    const { view } = core.build.memory;
    const count = view.getFloat64(state + stateLayout.countAt, true) + direction;
    const before = view.getFloat64(state + stateLayout.meanAt, true);
    const mean = count === 0 ? 0 : before + (direction * (value - before)) / count;
    const squares =
      view.getFloat64(state + stateLayout.squaresAt, true) +
      direction * (value - before) * (value - mean);
    view.setFloat64(state + stateLayout.countAt, count, true);
    view.setFloat64(state + stateLayout.meanAt, mean, true);
    view.setFloat64(state + stateLayout.squaresAt, count <= 1 ? 0 : Math.max(0, squares), true);
  }

  /** 0 for fewer than two values, as on libSQL's server. */
  value(context: number): number {
    const { api, core } = this.#calls;
    const state = api.sqlite3_aggregate_context(context, 0) >>> 0;
    const { view } = core.build.memory;
    const count = state === 0 ? 0 : view.getFloat64(state + stateLayout.countAt, true);
    return count < 2
      ? 0
      : Math.sqrt(view.getFloat64(state + stateLayout.squaresAt, true) / (count - 1));
  }
}

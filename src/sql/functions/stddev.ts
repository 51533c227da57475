import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { Call, Calls } from './call.ts';

/** Three floats in memory that SQLite keeps for each group: the count, the mean, and the sum of squared deviations. */
const stateLayout = { countAt: 0, meanAt: 8, squaresAt: 16, bytes: 24 } as const;

/** The aggregate and window function `stddev(x)`: the standard deviation of a sample, by Welford's method. */
export class StandardDeviation {
  readonly #calls: Calls;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** A row enters the group (1), or leaves the window (-1). Such a call has no result. */
  change(context: number, call: Call, direction: 1 | -1): null {
    if (call.isNull(0)) return null;
    const { api, core } = this.#calls;
    const value = call.float(0);
    const state = api.sqlite3_aggregate_context(context, stateLayout.bytes) >>> 0;
    if (state === 0) {
      api.sqlite3_result_error_code(context, resultCode.noMemory);
      return null;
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
    return null;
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

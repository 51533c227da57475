import type { ThreadStore } from '../../vfs/versions/database-view.ts';
import type { ToSqlThread } from './messages.ts';
import { StatementRunner, type StatementRunnerDependencies } from './statement-runner.ts';
import { WarmConnections } from './warm-connections.ts';

/**
 * Passes an SQL thread's messages to its runners. Each `Job.lane` has one, with its own connection
 * and written pages, so that a thread can hold several idle transactions.
 */
export class Lanes {
  readonly #deps: StatementRunnerDependencies;
  readonly #newStore: () => ThreadStore;
  readonly #lanes = new Map<number, StatementRunner>();
  /** Runs the jobs without a lane. */
  readonly #common: StatementRunner;
  #current: StatementRunner;
  #stop: Int32Array = new Int32Array(1);
  /** The runner of the last lane that has closed, for the next one. */
  #spare: StatementRunner | undefined;

  constructor(
    deps: Omit<StatementRunnerDependencies, 'connections' | 'store'>,
    newStore: () => ThreadStore,
  ) {
    const store = newStore();
    const connections = new WarmConnections(deps.engine, deps.pages, store);
    this.#deps = { ...deps, connections, store };
    this.#newStore = newStore;
    this.#common = new StatementRunner(this.#deps);
    this.#current = this.#common;
  }

  handle(message: ToSqlThread): void {
    if (message.type === 'more') this.#current.more(message.id);
    else if (message.type === 'rollBack') this.#runnerOf(message.lane).rollBack();
    else if (message.type === 'close') {
      this.#spare = this.#runnerOf(message.lane);
      this.#lanes.delete(message.lane);
      this.#spare.close();
    } else {
      this.#current = this.#runnerOf(message.job.lane);
      this.#stop = message.stop ?? this.#stop;
      this.#current.run(Object.assign(message.job, { stop: this.#stop }));
    }
  }

  #runnerOf(lane: number | undefined): StatementRunner {
    if (lane === undefined) return this.#common;
    let runner = this.#lanes.get(lane);
    if (runner === undefined) {
      runner = this.#spare ?? new StatementRunner({ ...this.#deps, store: this.#newStore() });
      this.#spare = undefined;
      this.#lanes.set(lane, runner);
    }
    return runner;
  }
}

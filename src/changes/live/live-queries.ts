import { createHash } from 'node:crypto';
import type { Shared } from '../../gateway/sessions/shared.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import { ClusterContact } from './cluster-contact.ts';
import { LiveMemory } from './live-memory.ts';
import { LiveQuery, type LiveQueryDependencies, type LiveSelect } from './live-query.ts';
import { Pacer } from './pacer.ts';
import { PageWatcher } from './page-watcher.ts';
import { QueryRunner, type QueryRunnerDependencies } from './query-runner.ts';
import { type RunCounts, RunQueue } from './run-queue.ts';

export interface LiveQueriesDependencies
  extends QueryRunnerDependencies,
    Pick<LiveQueryDependencies, 'checkSize' | 'intervalMs'> {
  /** The counters and gauges for the metrics. */
  readonly counts: RunCounts & { runs: number; memoryBytes: number };
  /** The value of --max-live-memory. */
  readonly maxMemoryBytes: number;
  /** The value of --max-live-runs. */
  readonly maxRuns: number;
  readonly shared: Shared;
}

interface LiveDatabase {
  readonly watch: PageWatcher;
  readonly queries: Map<string, LiveQuery>;
}

/**
 * Manages this server's live queries. While there are none, it has no commit listener and no timer.
 */
export class LiveQueries {
  readonly #shared: Shared;
  readonly #deps: LiveQueryDependencies;
  /** Keyed by database name, encoded as in `SqlStateMachine.replicas`. */
  readonly #databases = new Map<string, LiveDatabase>();
  #unsubscribe: (() => void) | undefined;

  constructor(deps: LiveQueriesDependencies) {
    const { checkSize, counts, intervalMs, maxMemoryBytes, maxRuns, shared } = deps;
    const pacer = new Pacer();
    this.#shared = shared;
    this.#deps = {
      checkSize,
      contact: new ClusterContact(shared),
      counts,
      intervalMs,
      memory: new LiveMemory(maxMemoryBytes, counts),
      pacer,
      queue: new RunQueue(maxRuns, pacer, counts),
      runner: new QueryRunner(deps),
    };
  }

  /**
   * Returns the query for `select`. Identical subscriptions share one query. The caller must call
   * `follow` on it immediately, because a query ends when its last client leaves.
   */
  queryFor(select: LiveSelect): LiveQuery {
    const name = nameOfText(select.database);
    const { queries, watch } = this.#databases.get(name) ?? this.#add(name);
    const key = keyOf(select);
    const known = queries.get(key);
    if (known?.isOutdated === false) return known;
    const query = new LiveQuery(select, watch, this.#deps);
    queries.set(key, query);
    query.ended.addEventListener('abort', () => {
      if (queries.get(key) !== query) return;
      queries.delete(key);
      if (queries.size === 0) this.#remove(name);
    });
    return query;
  }

  #add(name: string): LiveDatabase {
    const { clock, machine } = this.#shared;
    const databases = this.#databases;
    if (databases.size === 0) {
      this.#unsubscribe = machine.commits.subscribe({
        committed: ({ database, version }) =>
          databases.get(database.name)?.watch.committed(database, version),
        replaced: () => {
          for (const { watch } of databases.values()) watch.replaced();
        },
      });
      // If contact with the cluster is lost, invalidate all queries. They then rerun on the leader,
      // or fail if there is none.
      this.#deps.contact.start(() => {
        for (const { watch } of databases.values()) watch.invalidateAll();
      });
    }
    const database = { watch: new PageWatcher(name, machine, clock), queries: new Map() };
    databases.set(name, database);
    return database;
  }

  #remove(name: string): void {
    this.#databases.delete(name);
    if (this.#databases.size > 0) return;
    this.#unsubscribe?.();
    this.#deps.contact.stop();
  }
}

function keyOf({ format, parameters, sql }: LiveSelect): string {
  return createHash('sha256')
    .update(`${format} ${sql.length} ${parameters.types.length} ${sql}`)
    .update(parameters.types)
    .update(parameters.values)
    .digest('base64');
}

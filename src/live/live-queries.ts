import { createHash } from 'node:crypto';
import type { Shared } from '../gateway/sessions/shared.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { ClusterContact } from './cluster-contact.ts';
import { LiveMemory } from './live-memory.ts';
import { LiveQuery, type LiveQueryDependencies, type LiveSelect } from './live-query.ts';
import { Pacer } from './pacer.ts';
import { PageWatch } from './page-watch.ts';
import { QueryRunner, type QueryRunnerDependencies } from './query-runner.ts';
import { type RunCounts, RunQueue } from './run-queue.ts';

/** The dependencies of `LiveQueries`. */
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
  readonly watch: PageWatch;
  readonly queries: Map<string, LiveQuery>;
}

/** The live queries of this server. Without any, nothing listens to commits, and no timer runs. */
export class LiveQueries {
  readonly #shared: Shared;
  readonly #deps: LiveQueryDependencies;
  /** By the names in `SqlStateMachine.replicas`. */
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

  /** The query that equal subscriptions share. Call its `follow` at once: it ends with its last client. */
  queryFor(select: LiveSelect): LiveQuery {
    const name = nameOfText(select.database);
    const { queries, watch } = this.#databases.get(name) ?? this.#add(name);
    const key = keyOf(select);
    const known = queries.get(key);
    if (known !== undefined) return known;
    const query = new LiveQuery(select, watch, this.#deps);
    queries.set(key, query);
    query.ended.addEventListener('abort', () => {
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
      // The queries then ask the leader, or end because there is none.
      this.#deps.contact.start(() => {
        for (const { watch } of databases.values()) watch.changeAll();
      });
    }
    const database = { watch: new PageWatch(name, machine, clock), queries: new Map() };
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

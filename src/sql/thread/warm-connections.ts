import { LRUCache } from 'lru-cache';
import type { SharedPages } from '../../vfs/pool/shared-pages.ts';
import { DatabaseView, type ThreadStore } from '../../vfs/versions/database-view.ts';
import type { Settings } from '../connection-settings.ts';
import type { Engine } from '../engine.ts';
import { StatementCaches } from '../statement-cache.ts';
import type { Assignment, Job } from './messages.ts';
import { ThreadConnection } from './thread-connection.ts';

/** The memory of one thread for the schemas of idle connections, and for compiled statements. */
export const warmBytes = { connections: 4 * 1024 * 1024, statements: 4 * 1024 * 1024 } as const;

/** The approximate memory of a connection without its schema and its caches. */
const connectionBytes = 128 * 1024;

/** What a connection was opened for. */
interface Purpose {
  readonly key: string;
  readonly settings: Settings;
}

/**
 * Keeps an SQL thread's connections between jobs, because loading a schema can take longer than a
 * long statement. A connection serves only jobs with the schema and the session state that it was
 * opened for, and is closed as soon as either may have changed, so it cannot be stale.
 */
export class WarmConnections {
  readonly #engine: Engine;
  readonly #pages: SharedPages;
  readonly #idleStore: ThreadStore;
  readonly #statements = new StatementCaches(warmBytes.statements);
  readonly #purposes = new WeakMap<ThreadConnection, Purpose>();
  /** The last connection to be given back. It alone keeps its page cache, and a schema of any size. */
  #newest: ThreadConnection | undefined;
  readonly #older = new LRUCache<ThreadConnection, ThreadConnection>({
    maxSize: warmBytes.connections,
    dispose: (used, _, reason) => {
      if (reason === 'evict') used.close();
    },
  });

  constructor(engine: Engine, pages: SharedPages, idleStore: ThreadStore) {
    this.#idleStore = idleStore;
    this.#engine = engine;
    this.#pages = pages;
  }

  /** Returns a connection that shows the job's version, and writes to `store`. */
  take(assignment: Assignment, store: ThreadStore): ThreadConnection {
    const { name, version } = assignment;
    const purpose = purposeOf(assignment);
    const used = purpose && this.#takeIdle(purpose.key);
    if (used !== undefined) {
      used.view.store = store;
      used.show(version);
      return used;
    }
    this.#shrinkNewest();
    const view = new DatabaseView(name, store, this.#pages);
    view.show(version);
    const connection = this.#engine.connect(view);
    const opened = new ThreadConnection(view, connection, version, this.#statements);
    if (purpose !== undefined) this.#purposes.set(opened, purpose);
    return opened;
  }

  /** Discards a connection's writes, and keeps or closes it. */
  giveBack(used: ThreadConnection): void {
    const { connection } = used;
    const settings = this.#purposes.get(used)?.settings;
    const mayKeep = settings !== undefined && !this.#engine.broken;
    if (mayKeep && connection.isPristine) used.reset();
    if (mayKeep && connection.isReusable(settings)) {
      this.#shrinkNewest();
      this.#newest = used;
    } else {
      used.close();
      used.view.dropWritten();
    }
    // Do not keep the memory of a lane alive.
    used.view.store = this.#idleStore;
  }

  /** Closes the connections to one database, or to all. */
  close(name: string | undefined): void {
    const fits = ({ view }: ThreadConnection): boolean => view.name === (name ?? view.name);
    if (this.#newest !== undefined && fits(this.#newest)) this.#shrinkNewest();
    for (const used of [...this.#older.keys()])
      if (fits(used) && this.#older.delete(used)) used.close();
  }

  #takeIdle(key: string): ThreadConnection | undefined {
    const fits = (one: ThreadConnection): boolean => this.#purposes.get(one)?.key === key;
    const newest = this.#newest;
    if (newest !== undefined && fits(newest)) {
      this.#newest = undefined;
      return newest;
    }
    const older = this.#older.find(fits);
    if (older === undefined) return undefined;
    this.#older.delete(older);
    this.#shrinkNewest();
    return older;
  }

  #shrinkNewest(): void {
    const used = this.#newest;
    if (used === undefined) return;
    this.#newest = undefined;
    const size = connectionBytes + used.shrink();
    if (!this.#older.set(used, used, { size }).has(used)) used.close();
  }
}

/** Returns the settings with which a job's first statement runs. */
export function firstSettingsOf({ session, transaction }: Job): Settings {
  return transaction?.[0]?.preconditions.settings ?? session.connection?.settings ?? [];
}

/** Returns undefined if the job needs a connection that no other session has used or will use. */
function purposeOf({ database, job, keepsConnection, version }: Assignment): Purpose | undefined {
  const { connection: state, readOnlyFor, statisticsEpoch } = job.session;
  if (state === undefined || state.temporary.length > 0 || keepsConnection) return undefined;
  const settings = firstSettingsOf(job);
  const schema = `${database} ${version.schemaEpoch} ${version.schemaCookie} ${statisticsEpoch}`;
  const rules = `${state.allowsQuotedStrings} ${state.foreignKeyMode} ${state.customized}`;
  // A read-only client's writes are refused when they are compiled.
  return {
    key: `${schema} ${rules} ${readOnlyFor === undefined}\n${settings.join('\n')}`,
    settings,
  };
}

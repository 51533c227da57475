import { type PagesLine, pageFeedHeartbeatMs, type VersionLine } from '../../protocol/page-feed.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { emptyDatabasePage } from '../../vfs/page-one.ts';
import type { Database } from '../../vfs/versions/database.ts';
import { VisiblePages } from '../../vfs/versions/visible-pages.ts';
import type { Revision, Revisions } from './revisions.ts';

export interface PageFeedDependencies {
  readonly machine: SqlStateMachine;
  readonly revisions: Revisions;
  /** The database's name, decoded as Latin-1. */
  readonly name: string;
  /** See `historyOf`. */
  readonly history: string;
  /** Resolves once this server has every write that was acknowledged before the call. */
  readonly untilCurrent: () => Promise<void>;
  /** Resolves when there is room for more, and rejects once the subscription has ended. */
  readonly send: (line: PagesLine | VersionLine) => Promise<void>;
}

/** A line stays below 128 KiB, above which V8 allocates a string as a large object and frees it late. */
const pagesPerLine = 16;

/** How long the commits of other databases may advance the log before the client hears of it. */
const indexDelayMs = 20;

/**
 * Sends one client the pages of a database as they change. Each update leads straight to the newest
 * version, so a slow client skips versions, and makes the server retain only the one being sent.
 */
export class PageFeed {
  readonly #deps: PageFeedDependencies;
  /** The version that the client has. Undefined if it needs every page. */
  #sent: { readonly database: Database | undefined; readonly version: number } | undefined;
  /** The pages of that version, if this feed has sent it. */
  #sentPages: VisiblePages | undefined;
  #sentIndex = 0;
  #schemaCookie: number | undefined;
  #mayChangeSchema = true;
  #currentAt = 0;
  #isReplaced = false;
  #onApplied = (): void => {};

  constructor(deps: PageFeedDependencies) {
    this.#deps = deps;
  }

  /** Sends updates until a snapshot replaces this server's databases. */
  async run(after: Revision | undefined): Promise<void> {
    const { machine, name, revisions } = this.#deps;
    const database = this.#database();
    const version = database && after && revisions.versionAt(database, after);
    if (version !== undefined) this.#sent = { database, version };
    this.#schemaCookie = database?.schemaCookieIn(database.committed);
    const unsubscribe = machine.commits.subscribe({
      // Every commit counts, because a database that is dropped and created again between two
      // updates can end up with the cookie that it had.
      committed: (commit) => {
        if (commit.database.name !== name) return;
        const cookie = commit.database.schemaCookieIn(commit.version);
        this.#mayChangeSchema ||= cookie !== this.#schemaCookie;
        this.#schemaCookie = cookie;
      },
      applied: () => this.#onApplied(),
      replaced: () => {
        this.#isReplaced = true;
      },
    });
    try {
      for (let provedAt = Number.NEGATIVE_INFINITY; ; await this.#untilNews()) {
        if (performance.now() - provedAt >= pageFeedHeartbeatMs / 2) {
          provedAt = performance.now();
          const askedAt = Date.now();
          await this.#deps.untilCurrent();
          this.#currentAt = askedAt;
        }
        if (this.#isReplaced || machine.restoring) return;
        await this.#sendUpdate();
      }
    } finally {
      unsubscribe();
    }
  }

  #database(): Database | undefined {
    const replica = this.#deps.machine.replicas.get(this.#deps.name);
    return replica?.replicated === true ? replica.database : undefined;
  }

  #hasChanged(): boolean {
    const [database, sent] = [this.#database(), this.#sent];
    return sent?.version !== (database?.committedVersion ?? 0) || sent.database !== database;
  }

  async #untilNews(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      let isSoon = false;
      timer = setTimeout(resolve, pageFeedHeartbeatMs);
      this.#onApplied = () => {
        if (this.#hasChanged()) return resolve();
        if (isSoon || this.#deps.machine.appliedIndex === this.#sentIndex) return;
        isSoon = true;
        clearTimeout(timer);
        timer = setTimeout(resolve, indexDelayMs);
      };
      this.#onApplied();
    });
    this.#onApplied = () => {};
    clearTimeout(timer);
  }

  async #sendUpdate(): Promise<void> {
    const { history, machine, revisions, send } = this.#deps;
    const database = this.#database();
    const hasChanged = this.#hasChanged();
    const since = this.#sent?.database === database ? this.#sent?.version : undefined;
    const line: VersionLine = {
      revision: revisions.newest(history),
      index: machine.appliedIndex,
      pageCount: database?.committedPageCount ?? 1,
      currentAt: this.#currentAt,
      mayChangeSchema: hasChanged && (this.#mayChangeSchema || since === undefined),
      exists: database !== undefined,
    };
    this.#sent = { database, version: database?.committedVersion ?? 0 };
    this.#sentIndex = line.index;
    this.#mayChangeSchema = false;
    if (hasChanged && database === undefined) {
      await send({ numbers: [1], pages: emptyDatabasePage().toString('base64') });
    } else if (hasChanged && database !== undefined) {
      const pages = new VisiblePages(database, database.committed);
      const earlier = since === undefined ? undefined : (this.#sentPages ?? since);
      this.#sentPages = pages;
      database.pin(pages.version);
      await this.#sendPages(pages, earlier).finally(() => database.unpin(pages.version));
    }
    await send(line);
  }

  async #sendPages(pages: VisiblePages, earlier: VisiblePages | number | undefined): Promise<void> {
    const outOf = earlier === undefined ? pages.pageCount : undefined;
    const numbers: number[] = [];
    const sendLine = async (): Promise<void> => {
      const bytes = await pages.copyPages(numbers);
      await this.#deps.send({ numbers: numbers.splice(0), pages: bytes.toString('base64'), outOf });
    };
    for (const number of pages.changedSince(earlier ?? -1)) {
      if (numbers.push(number) === pagesPerLine) await sendLine();
    }
    if (numbers.length > 0) await sendLine();
  }
}

import { importScratchOf } from '../../../src/protocol/internal-files.ts';
import type { Node } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { markersIn } from './markers.ts';
import type { Lifetime } from './model.ts';
import { type Session, stalledQuery, webSocketSession, wireSession } from './sessions.ts';
import { admin } from './site.ts';
import { insertSql, selectContents } from './sql.ts';
import type { World } from './world.ts';

/** What a token's subscription has received so far. */
interface Subscription {
  readonly lifetime: Lifetime;
  readonly route: string;
  text: string;
}

/** The clients that stay connected while their database ends and its name passes on. */
export class Clients {
  /** The acknowledged writes of sessions that had the predecessor open. */
  lateWriteCount = 0;
  readonly #world: World;
  readonly #subscriptions: Subscription[] = [];
  readonly #sessions: Pick<Session, 'close'>[] = [];
  /** The sessions that will write to each lifetime's successor. */
  readonly #survivors = new Map<Lifetime | undefined, Session[]>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Subscribes with the database's token. */
  async subscribe(lifetime: Lifetime): Promise<void> {
    for (const route of ['changes', 'pages', 'live']) {
      const body = route === 'live' ? selectContents : undefined;
      await this.#subscribe(this.#world.anyNode(), lifetime.token, { lifetime, route }, body);
    }
  }

  /**
   * Subscribes as the administrator, whom no revocation stops, with a query that works in any database.
   * Returns a function that checks that a snapshot has ended the query.
   */
  async subscribeAcrossSnapshot(lifetime: Lifetime, node: Node): Promise<() => Promise<void>> {
    await this.#subscribe(node, admin, { lifetime, route: 'changes' });
    const query = 'SELECT name FROM sqlite_schema';
    const live = await this.#subscribe(node, admin, { lifetime, route: 'live' }, query);
    return async () => {
      const ending = lifetime.isEnded ? /"code":"(BUSY|NOT_FOUND)"/ : /"code":"BUSY"/;
      await until(
        () => ending.test(live.text),
        () => live.text,
        0.25,
      ).catch((error) =>
        this.#world.find('a live query outlasts a snapshot', String(lifetime), error.message),
      );
    };
  }

  async #subscribe(
    node: Node,
    credential: string,
    { lifetime, route }: Omit<Subscription, 'text'>,
    body?: string,
  ): Promise<Subscription> {
    const path = `/db/${lifetime.name}/${route}`;
    const response = await this.#world.site.send(node, credential, { path, body });
    if (response.statusCode !== 200) throw new Error(`${path}: status ${response.statusCode}`);
    const subscription = { lifetime, route, text: '' };
    response
      .on('error', () => {})
      .on('data', (text) => {
        subscription.text += text;
      });
    this.#subscriptions.push(subscription);
    return subscription;
  }

  /** Leaves a slow statement on each member, and a running one on the leader. */
  async leaveTraces(lifetime: Lifetime): Promise<void> {
    const world = this.#world;
    for (const node of world.site.cluster.nodes) {
      const slow = `SELECT count(*) AS ${lifetime.mark('name')} FROM generate_series(1, 100000) WHERE value != '${lifetime.mark('literal')}'`;
      await world.sql(lifetime, slow, node);
    }
    const marker = lifetime.mark('literal');
    world.model.running.add(marker);
    const leader = await world.site.cluster.leader();
    this.#sessions.push(await stalledQuery(world.site, leader, lifetime.name, marker));
  }

  async #open(open: typeof wireSession, { name }: Lifetime): Promise<Session> {
    const { site } = this.#world;
    const node = open === wireSession ? await site.cluster.leader() : this.#world.anyNode();
    const session = await open(site, node, name);
    this.#sessions.push(session);
    return session;
  }

  /** Ends a database while sessions that know its schema are idle or in a transaction. */
  async outlast(lifetime: Lifetime, end: () => Promise<unknown>): Promise<void> {
    const sessions: Session[] = [];
    const stirring: Session[] = [];
    for (const open of [wireSession, webSocketSession]) {
      for (const state of ['idle', 'reading', 'stirring']) {
        const session = await this.#open(open, lifetime);
        if (state !== 'idle') await session.run('BEGIN');
        const { isOk, text } = await session.run(selectContents);
        if (!isOk) throw new Error(`a session cannot read ${lifetime}: ${text}`);
        sessions.push(session);
        if (state === 'stirring') stirring.push(session);
      }
    }
    await end();
    // A transaction may go on reading its snapshot, so these answers are not judged.
    for (const session of stirring) {
      for (const sql of ['INSERT INTO orders VALUES (0, NULL)', selectContents, 'ROLLBACK']) {
        await session.run(sql);
      }
    }
    this.#survivors.set(lifetime, sessions);
  }

  /**
   * Has the sessions of the predecessor, and then its token, write to a new database. Also looks
   * for the predecessor's import.
   */
  async resume(lifetime: Lifetime): Promise<void> {
    const world = this.#world;
    const { content, name, predecessor } = lifetime;
    for (const session of this.#survivors.get(predecessor) ?? []) {
      await session.run('ROLLBACK');
      const [marker, table] = [lifetime.mark('row'), world.pick(content.common)];
      if ((await session.run(insertSql(table, marker, 1))).isOk) {
        content.rows.set(marker, table);
        this.lateWriteCount++;
      }
      const markers = markersIn((await session.run(selectContents)).text);
      world.findLeaks(
        world.model.leaksIn(markers, [lifetime]),
        'a session of the predecessor',
        `in ${lifetime}`,
      );
      session.close();
    }
    if (predecessor === undefined) return;
    const scratch = { path: `/db/${importScratchOf(name)}`, body: selectContents };
    const { text } = await world.site.http(world.anyNode(), lifetime.token, scratch);
    const leaks = world.model.leaksIn(markersIn(text), [lifetime]);
    world.findLeaks(leaks, "an import's scratch copy", `to the owner of ${lifetime}`);
    for (const node of world.site.cluster.nodes) {
      const request = { path: `/${name}`, body: 'DELETE FROM orders WHERE 0' };
      if (!(await world.site.http(node, predecessor.token, request)).isOk) continue;
      world.find("a predecessor's token writes", `member ${node.id}`, `to ${lifetime}`);
    }
  }

  /** Checks that no subscription has received anything of another lifetime. */
  checkSubscriptions(): void {
    const world = this.#world;
    for (const { lifetime, route, text } of this.#subscriptions) {
      const leaks = world.model.leaksIn(markersIn(text), [lifetime], 'deleted rows');
      world.findLeaks(leaks, `a subscription to ${route}`, `of ${lifetime}`);
    }
  }

  /** The routes whose subscriptions have all stayed without a marker. */
  get silentRoutes(): string[] {
    const routes = new Set(this.#subscriptions.map(({ route }) => route));
    for (const { route, text } of this.#subscriptions) {
      if (markersIn(text).size > 0) routes.delete(route);
    }
    return [...routes];
  }

  close(): void {
    for (const session of this.#sessions) session.close();
  }
}

/** What a workload is, and the parts from which the rows of workloads.ts are made. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BusyError, type Cluster, connectCluster } from '../../../src/client/index.ts';
import { Subscriber } from '../../../test/support/subscriber.ts';
import { until } from '../../../test/support/until.ts';
import { type Link, runEach, type Statement } from '../cliffs/links.ts';
import { itemsTable, times } from '../cliffs/orms.ts';
import type { Workload as Sized } from '../cliffs/workloads.ts';
import type { Route, Setup, Site } from './site.ts';

export interface Workload extends Setup {
  /** The first release that has what the workload uses. */
  readonly since?: string;
  /** Fills new servers, and connects to them. None of that is measured. */
  open(site: Site): Promise<Job>;
}

export interface Job {
  /** For each concurrent client, a function that runs one operation. */
  readonly clients: readonly (() => Promise<unknown>)[];
  /** Runs unmeasured before each round, which then has a single operation. */
  prepare?(): Promise<unknown>;
}

/** Fills the database `app`. */
type Data = (site: Site) => Promise<unknown>;

interface Options extends Setup, Route {
  readonly since?: string;
  /** The default is `items`. */
  readonly data?: Data;
  readonly clients?: number;
}

export const itemCount = 10_000;

/** Returns data that some statements create. */
export function created(...statements: (string | Statement)[]): Data {
  const all = statements.map((one) => (typeof one === 'string' ? { sql: one } : one));
  return async (site) => (await site.link()).batch(all);
}

export const items = created(...itemsTable(itemCount));
export const shop: Data = (site) =>
  site.dqlited(['import', 'app', site.inputs.shop(), '--skip-check']);

/** Clients that each repeat an operation, whose calls are numbered from 1. */
export function repeated(
  operate: (link: Link, n: number, site: Site) => Promise<unknown> | undefined,
  options: Options = {},
): Workload {
  const { data = items, clients = 16 } = options;
  return {
    ...options,
    async open(site) {
      await data(site);
      const links = await Promise.all(times(clients, () => site.link(options)));
      let n = 0;
      return { clients: links.map((link) => async () => operate(link, ++n, site)) };
    },
  };
}

/** Clients that each run one statement after another. */
export function statements(make: (n: number, site: Site) => Statement, options?: Options) {
  return repeated((link, n, site) => link.run(make(n, site)), options);
}

/** Clients that run transactions, and retry them after a conflict. */
export function transactions(begin: string, make: (n: number) => Statement[], options?: Options) {
  return repeated(async ({ run }, n) => {
    for (;;) {
      try {
        return await runEach(run, [{ sql: begin }, ...make(n), { sql: 'COMMIT' }]);
      } catch (error) {
        if (!(error instanceof BusyError)) throw error;
        // A failed COMMIT has already ended the transaction.
        await run({ sql: 'ROLLBACK' }).catch(() => {});
      }
    }
  }, options);
}

/** One client that runs a workload of the benchmark `cliffs`. */
export function sized(make: (scaled: (size: number) => number) => Sized, route?: Route): Workload {
  return {
    async open(site) {
      const { tables, operate } = make((size) => site.inputs.scaled(size));
      await created(...tables)(site);
      const link = await site.link(route);
      return { clients: [async () => operate(link)] };
    },
  };
}

/** What a workload with a single operation in each round gets. Rounds are numbered from 1. */
type Step = (site: Site, round: number, link: Link) => Promise<unknown>;

/** A single operation in each round, after an unmeasured preparation. */
export function once(operate: Step, options: Options & { readonly prepare?: Step } = {}): Workload {
  const { data = items, prepare } = options;
  return {
    ...options,
    async open(site) {
      await data(site);
      const link = await site.link();
      let round = 0;
      return {
        async prepare() {
          round++;
          await prepare?.(site, round, link);
        },
        clients: [() => operate(site, round, link)],
      };
    },
  };
}

/**
 * Subscribers of a path, and an operation that writes `note` and lasts until all have received it.
 * @param body returns the request body of the subscriber with an index
 */
export function subscribed(
  path: string,
  count: number,
  write: (link: Link, note: string) => Promise<unknown>,
  { body, data = items }: { readonly body?: (index: number) => string; readonly data?: Data },
): Workload {
  return {
    async open(site) {
      await data(site);
      const link = await site.link();
      const url = `http://${site.cluster.addresses[0]}/app/${path}`;
      const all = await Promise.all(
        times(site.inputs.scaled(count), (i) => Subscriber.open(site, url, body?.(i))),
      );
      let n = 0;
      const operate = async (): Promise<void> => {
        const note = `<${++n}>`;
        await write(link, note);
        const lacksNote = (one: Subscriber) => !one.all.some((line) => line.includes(note));
        await until(
          () => !all.some(lacksNote),
          () => `${note} after ${all.find(lacksNote)?.all.at(-1)}`,
        );
        for (const one of all) one.all.length = 0;
      };
      return { clients: [operate] };
    },
  };
}

/** Adds a file to the folder `migrations`. */
export function addMigration(site: Site, step: number, sql: string): void {
  mkdirSync(join(site.directory, 'migrations'), { recursive: true });
  writeFileSync(join(site.directory, `migrations/${step}.sql`), sql);
}

/** Creates the database `template`, and returns a client for all databases. */
export async function withTemplate(site: Site): Promise<Cluster> {
  addMigration(site, 0, 'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT);');
  await site.dqlited(['migrate', 'template', 'migrations']);
  const client = await connectCluster({ servers: site.cluster.addresses });
  site.teardown(() => client.close());
  return client;
}

/** The systems under test, and the measurement of their CPU time. */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { dialWithNode } from '../../../src/wire/socket.ts';
import { dialWithTls } from '../../../src/wire/tls.ts';
import { TestAuthority } from '../../../test/support/certificates.ts';
import { directoryUntilExit } from '../../../test/support/daemon.ts';
import { TestCluster } from '../../../test/support/test-cluster.ts';
import { TokenSigner } from '../../../test/support/tokens.ts';
import { preciseCpuTimeUs } from '../machine/processes.ts';
import { surroundingsFor } from '../machine/surroundings.ts';
import { startPostgres } from '../systems/postgres.ts';
import { interfaces, type Link, nativeLink, postgresLink, type Target } from './links.ts';
import { load } from './packages.ts';
import type { Workload } from './workloads.ts';

export type InterfaceName = keyof typeof interfaces;

/** A workload that is ready to run on some system. */
export interface Subject {
  readonly workload: Workload;
  readonly link: Link;
  /** The processes that work for the link, besides this one. */
  readonly servers: readonly number[];
  close(): Promise<unknown>;
}

/** A dqlited cluster: one server in plain text, or three with TLS. */
export class Site {
  readonly #cluster: TestCluster;
  readonly #secure: Target['secure'];
  #databases = 0;

  private constructor(cluster: TestCluster, secure: Target['secure']) {
    this.#cluster = cluster;
    this.#secure = secure;
  }

  /** @param checkout a built checkout to run instead of this one */
  static async start(servers: 1 | 3, checkout: string | undefined): Promise<Site> {
    const base = directoryUntilExit();
    // Busy polling would count idle time as CPU time.
    const flags = ['--busy-poll', '0'];
    let secure: Target['secure'];
    if (servers === 3) {
      const authority = await TestAuthority.create(base);
      const signer = new TokenSigner();
      flags.push(...(await authority.issue('server', true)).flags);
      flags.push(...signer.flagsWith(join(base, 'jwt.pub')));
      secure = { tls: (await authority.issue('client', false)).texts, token: signer.token() };
      load('node:tls').setDefaultCACertificates([secure.tls.ca]);
    }
    const cluster = TestCluster.in(base, flags);
    cluster.command = checkout && join(checkout, 'bin/dqlited');
    cluster.dial = secure && dialWithTls(dialWithNode, secure.tls);
    await cluster.populate(servers);
    return new Site(cluster, secure);
  }

  /** Creates a database with a workload's tables. */
  async create(workload: Pick<Workload, 'tables'>): Promise<string> {
    const database = `d${++this.#databases}`;
    const link = await this.link(database);
    await link.batch(workload.tables);
    await link.close();
    return database;
  }

  async link(database: string, via: InterfaceName = 'client', onFollower = false): Promise<Link> {
    return interfaces[via](await this.target(database, onFollower));
  }

  async target(database: string, onFollower = false): Promise<Target> {
    const leader = await this.#cluster.leader();
    const { address } = this.#cluster.nodes.find((node) => onFollower && node !== leader) ?? leader;
    return { address, database, secure: this.#secure };
  }

  subject(workload: Workload, link: Link): Subject {
    const servers = this.#cluster.nodes.map(({ process }) => process.processId);
    return { workload, link, servers, close: async () => link.close() };
  }

  stop(): Promise<void> {
    return this.#cluster.kill();
  }
}

export async function onNativeSqlite(workload: Workload): Promise<Subject> {
  const directory = mkdtempSync(join(directoryUntilExit(), 'native-'));
  const link = nativeLink(join(directory, 'db'));
  await link.batch(workload.tables);
  const close = async (): Promise<void> => {
    link.close();
    rmSync(directory, { recursive: true });
  };
  return { workload, link, servers: [], close };
}

export async function onPostgres(workload: Workload): Promise<Subject> {
  const noDelays = { syncDelayMs: 0, networkDelayMs: 0 };
  const surroundings = await surroundingsFor(noDelays, '/tmp');
  const cluster = await startPostgres(surroundings);
  const link = await postgresLink(await cluster.leader());
  await link.batch([...workload.tables, { sql: 'ANALYZE' }]);
  const close = async (): Promise<void> => {
    await link.close();
    await cluster.stop();
    await surroundings.close();
  };
  return { workload, link, servers: [link.processId], close };
}

/**
 * Repeats a subject's operation for at least `ms`, and returns the CPU time that the client and the
 * servers took for one, in microseconds. Returns NaN if the interface cannot run the operation.
 */
async function costUs({ workload, link, servers }: Subject, ms: number): Promise<number> {
  const usedUs = (): number => {
    const { user, system } = process.cpuUsage();
    return servers.reduce((total, id) => total + preciseCpuTimeUs(id), user + system);
  };
  const before = usedUs();
  const deadline = performance.now() + ms;
  let count = 0;
  do {
    const done = workload.operate(link);
    if (done === undefined) return Number.NaN;
    await done;
    count++;
  } while (performance.now() < deadline);
  return (usedUs() - before) / count;
}

/** Warms the subjects up, lets them take turns, and returns each one's cost in every round. */
export async function inTurns(
  subjects: readonly Subject[],
  { rounds, ms }: { readonly rounds: number; readonly ms: number },
): Promise<number[][]> {
  const entries = subjects.map((subject) => ({ subject, costs: [] as number[] }));
  for (let round = -2; round < rounds; round++) {
    for (const { subject, costs } of round % 2 === 0 ? entries : entries.toReversed()) {
      const cost = await costUs(subject, ms);
      if (round >= 0) costs.push(cost);
    }
  }
  return entries.map(({ costs }) => costs);
}

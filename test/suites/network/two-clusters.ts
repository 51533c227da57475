import { join } from 'node:path';
import type { Test } from 'tap';
import { listDatabases } from '../../../src/admin/database-list.ts';
import { askServer, leaderKnownBy, membersKnownBy } from '../../../src/wire/queries/cluster.ts';
import { type Dial, dialWithNode } from '../../../src/wire/socket.ts';
import { dialWithTls, readTlsFiles } from '../../../src/wire/tls.ts';
import type { TlsOptions } from '../../../src/wire/tls-options.ts';
import { dqlited } from '../../support/command-line.ts';
import { program, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { textSetting } from '../../support/settings.ts';
import { Switchboard } from '../../support/switchboard.ts';
import { noDiskHandover } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

/** The `dqlited` under test, which also provides the client library. */
export const command = textSetting('ADDRESS_PROGRAM', program);

const port = 9001;
const ips = Array.from({ length: 8 }, (_, at) => `10.0.0.${at + 1}`);

/** A server, which the test itself reaches at `direct` whatever happens to its name. */
export interface Machine {
  readonly name: string;
  readonly address: string;
  readonly ownPort: number;
  readonly direct: string;
  ip: string;
  /** Whether the hosts file lists the name. */
  isNamed: boolean;
  process?: ServerProcess;
}

function machine(name: string, at: number): Machine {
  const ownPort = 9100 + at;
  const addresses = { address: `${name}:${port}`, direct: `127.0.0.1:${ownPort}`, ip: ips[at] };
  return { name, ownPort, isNamed: true, ...addresses };
}

/**
 * Production and staging, with one CA and one pool of IP addresses, in a private network. Staging
 * responds at every address that production does not use. No production name ever points to it.
 */
export class TwoClusters {
  readonly production = ['db1', 'db2', 'db3'].map(machine);
  readonly staging = [machine('staging1', 3), machine('staging2', 4)];
  /** The server to which the name `front` points. */
  front = this.production[0];
  /** The directory of the clients' certificate. */
  ops: string;
  tls: TlsOptions;
  dial: Dial;
  #directory: string;
  #board: Switchboard;
  #writeHosts: (text: string) => void;

  static async start(t: Test, writeHosts: (text: string) => void): Promise<TwoClusters> {
    const site = new TwoClusters();
    const all = [...site.production, ...site.staging];
    site.#directory = await temporaryDirectory(t);
    site.#writeHosts = writeHosts;
    site.#board = await Switchboard.open(t, ips, port);
    const certificates = join(site.#directory, 'certs');
    await dqlited(['cert', 'init', ...all.map(({ name }) => name), '--dir', certificates]);
    site.ops = join(certificates, 'ops');
    const file = (name: string) => join(site.ops, name);
    site.tls = readTlsFiles({ ca: [file('ca.crt')], cert: file('tls.crt'), key: file('tls.key') });
    site.dial = dialWithTls(dialWithNode, site.tls);
    for (const [at, ip] of ips.entries()) site.#board.assign(ip, (all[at] ?? all[3]).ownPort);
    site.publish();
    t.teardown(() => Promise.all(all.map(({ process }) => process?.kill())));
    await Promise.all(all.map((one) => site.start(one)));
    return site;
  }

  async start(one: Machine): Promise<void> {
    const cluster = this.production.includes(one) ? this.production : this.staging;
    const flags = [
      ...['--listen', one.direct, '--cluster', cluster.map(({ address }) => address).join()],
      ...['--tls-dir', join(this.#directory, 'certs', one.name), ...noDiskHandover],
    ];
    const directory = join(this.#directory, one.name);
    const host = one.name;
    one.process = await startDaemon({ command, directory, flags, host, id: 'generated', port });
  }

  /** Writes the hosts file. In an outage, no name resolves. */
  publish(isOutage = false): void {
    const named = [...this.production, ...this.staging].filter(({ isNamed }) => isNamed);
    const lines = named.map(
      (one) => `${one.ip} ${one.name}${one === this.front ? ' front' : ''}\n`,
    );
    this.#writeHosts(isOutage ? '' : lines.join(''));
  }

  /** The addresses that no server has as its own. */
  get spareIps(): string[] {
    return ips.filter((ip) => ![...this.production, ...this.staging].some((one) => one.ip === ip));
  }

  /**
   * Moves a production server to a spare address, and then gives its former one to `heir`.
   * @param cuts whether the connections to the former address end
   */
  async renumber(one: Machine, ip: string, heir: Machine, cuts: boolean): Promise<void> {
    const former = one.ip;
    one.ip = ip;
    this.#board.assign(ip, one.ownPort);
    this.publish();
    await this.#board.drain(former, port);
    this.#board.assign(former, heir.ownPort, cuts);
  }

  swap(one: Machine, other: Machine): void {
    [one.ip, other.ip] = [other.ip, one.ip];
    for (const { ip, ownPort } of [one, other]) this.#board.assign(ip, ownPort);
    this.publish();
  }

  /** Returns the production server that calls itself the leader, if there is one. */
  async leader(): Promise<Machine | undefined> {
    for (const one of this.production) {
      const leader = await leaderKnownBy(one.direct, limit(), this.dial).catch(() => undefined);
      if (leader?.address === one.address) return one;
    }
    return undefined;
  }

  async makeLeader(next: Machine): Promise<void> {
    await until(
      async () => {
        const leader = await this.leader();
        if (leader === undefined || leader === next) return leader === next;
        const members = await membersKnownBy(leader.direct, limit(), this.dial);
        const { id } = members.find(({ address }) => address === next.address);
        const request = { kind: 'transfer', id } as const;
        await askServer(leader.direct, request, 'empty', limit(), this.dial).catch(() => {});
        return false;
      },
      () => `${next.name} leads`,
    );
  }

  /** Returns the names of staging's databases. Nothing in these tests means to create one. */
  async strayDatabases(): Promise<string[]> {
    const lists = this.staging.map(({ direct }) => listDatabases(direct, limit(), this.dial));
    return [...new Set((await Promise.all(lists)).flat().map(({ name }) => name))];
  }
}

function limit(): AbortSignal {
  return AbortSignal.timeout(10_000);
}

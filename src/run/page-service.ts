import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { Failure } from '../base/errors.ts';
import { connectToLeader, type ServerList } from '../wire/leader.ts';
import { ExtensionLink } from './extension-link.ts';
import { verdictOn } from './failures.ts';
import { type Guest, readGuest } from './guest.ts';
import { LeaderMonitor } from './leader-monitor.ts';
import type { LeaseMemory } from './lease-memory.ts';
import type { MappedFile } from './mapped-file.ts';
import { PageClient } from './page-client.ts';

export interface PageServiceOptions {
  readonly servers: ServerList;
  readonly files: readonly MappedFile[];
  readonly timeoutMs: number;
  /** See `PageClientOptions`. */
  readonly maxTransactionMs: number;
  readonly warn: (message: string) => void;
}

/** The interval at which finished snapshots are released and waiting clients check the leader. */
const tickMs = 100;
/** A warning is not repeated within this time, since every connection tends to hit the same error. */
const quietMs = 5000;
/** After this long, the user is told why the program has not started yet. */
const warnAfterMs = 3000;

/** Accepts the extension's connections, and serves them from the cluster. */
export class PageService {
  /** The shared memory of each database, once this process has held a lease. */
  leaseMemories: ReadonlyMap<string, LeaseMemory> | undefined;
  readonly #options: PageServiceOptions;
  readonly #monitor: LeaderMonitor;
  readonly #links = new Set<ExtensionLink>();
  readonly #server = createServer((socket) => this.#accept(socket));
  /** Accepts the connections that the supervisor makes for processes of other users. */
  readonly #guestServer = createServer((socket) =>
    readGuest(socket, (guest) => this.#accept(socket, guest)),
  );
  readonly #mentionedGuests = new Set<string>();
  readonly #recentWarnings = new Set<string>();
  #timer: NodeJS.Timeout | undefined;

  constructor(options: PageServiceOptions) {
    this.#options = options;
    this.#monitor = new LeaderMonitor(options.servers);
  }

  /** Checks that the cluster can serve every mapped file, so that mistakes show up at startup. */
  async checkCluster(): Promise<void> {
    const { files, servers, timeoutMs } = this.#options;
    // Unlike other commands, wait even if every server refuses connections, because an application
    // is often started together with its cluster.
    const notice = setTimeout(() => this.#warn('waiting for the cluster'), warnAfterMs);
    const connecting = connectToLeader(servers, AbortSignal.timeout(timeoutMs));
    (await connecting.finally(() => clearTimeout(notice))).close();
    for (const file of files) {
      const client = this.#clientFor(file);
      try {
        const { pageCount } = await client.begin();
        if (pageCount <= 1) this.#options.warn(emptyNotice(file));
      } catch (error) {
        throw new Failure(
          `cannot open the database "${file.database}": ${verdictOn(error).message}`,
        );
      } finally {
        client.close();
      }
    }
  }

  /** Listens on `path`, and on a second socket next to it. Only this user can connect to either. */
  async listen(path: string): Promise<void> {
    await this.#listenOn(this.#server, path);
    await this.#listenOn(this.#guestServer, join(dirname(path), 'guests'));
    this.#timer = setInterval(() => void this.#tick(), tickMs);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#server.close();
    this.#guestServer.close();
    this.#monitor.close();
    for (const link of this.#links) link.close();
  }

  async #listenOn(server: Server, path: string): Promise<void> {
    await once(server.listen(path), 'listening');
    chmodSync(path, 0o600);
    server.on('error', ({ message }) => this.#warn(`cannot accept a connection: ${message}`));
  }

  #accept(socket: Socket, guest?: Guest): void {
    const { files } = this.#options;
    const link = new ExtensionLink(socket, {
      isReadOnly: guest !== undefined && guest.rights !== 'write',
      open: (index) => {
        const file = files[index];
        if (file === undefined)
          throw new Failure('the program has opened a file that is not mapped');
        file.opened();
        if (guest !== undefined) this.#admit(guest, file);
        return this.#clientFor(file);
      },
      warn: (index, message) => this.#warn(`${files[index]?.database}: ${message}`),
    });
    this.#links.add(link);
    socket.on('close', () => this.#links.delete(link));
  }

  /** @throws Failure unless the guest has shown that it may read the placeholder */
  #admit({ device, inode, rights, user }: Guest, file: MappedFile): void {
    const advice = `a process has the rights that it has on ${file.shown}, so check that file's owner and mode`;
    if (rights === 'none' || !file.isAt(device, inode))
      throw new Failure(`user ${user} may not open the database: ${advice}`);
    const notice = `${file.database}: user ${user} may read the database, but not write it: ${advice}`;
    if (rights === 'write' || this.#mentionedGuests.has(notice)) return;
    this.#mentionedGuests.add(notice);
    this.#options.warn(notice);
  }

  #clientFor({ database }: MappedFile): PageClient {
    const { maxTransactionMs, servers, timeoutMs } = this.#options;
    return new PageClient({
      servers,
      database,
      timeoutMs,
      maxTransactionMs,
      memory: this.leaseMemories?.get(database),
      isReachable: () => this.#monitor.hasLeader,
    });
  }

  async #tick(): Promise<void> {
    for (const link of this.#links) link.tidyUp();
    if (![...this.#links].some(({ client }) => (client?.activeMs ?? 0) >= tickMs)) return;
    const leader = await this.#monitor.check();
    if (leader === undefined) return;
    for (const link of this.#links) {
      link.client?.follow(leader);
      link.tidyUp();
    }
  }

  #warn(message: string): void {
    if (this.#recentWarnings.has(message)) return;
    this.#recentWarnings.add(message);
    setTimeout(() => this.#recentWarnings.delete(message), quietMs).unref();
    this.#options.warn(message);
  }
}

function emptyNotice({ database, shown }: MappedFile): string {
  return `the database "${database}" is new and empty. If the application does not create its tables because it takes the placeholder ${shown} for an existing database, let it create a local file without dqlited, and then run \`dqlited import ${database} FILE\``;
}

import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { connectToLeader, type ServerList } from '../../packages/client/src/leader.ts';
import { Failure } from '../base/errors.ts';
import { ExtensionLink } from './extension-link.ts';
import { verdictOn } from './failures.ts';
import { LeaderMonitor } from './leader-monitor.ts';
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
const TICK_MS = 100;
/** A warning is not repeated within this time, since every connection tends to hit the same error. */
const QUIET_MS = 5000;
/** After this long, the user is told why the program has not started yet. */
const PATIENCE_MS = 3000;

/** Accepts the extension's connections, and serves them from the cluster. */
export class PageService {
  readonly #options: PageServiceOptions;
  readonly #monitor: LeaderMonitor;
  readonly #links = new Set<ExtensionLink>();
  readonly #server = createServer((socket) => this.#accept(socket));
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
    const notice = setTimeout(() => this.#warn('waiting for the cluster'), PATIENCE_MS);
    const connecting = connectToLeader(servers, AbortSignal.timeout(timeoutMs));
    (await connecting.finally(() => clearTimeout(notice))).close();
    for (const file of files) {
      const client = this.#clientFor(file);
      try {
        await client.begin();
      } catch (error) {
        throw new Failure(
          `cannot open the database "${file.database}": ${verdictOn(error).message}`,
        );
      } finally {
        client.close();
      }
    }
  }

  async listen(path: string): Promise<void> {
    await once(this.#server.listen(path), 'listening');
    this.#server.on('error', ({ message }) => this.#warn(`cannot accept a connection: ${message}`));
    this.#timer = setInterval(() => void this.#tick(), TICK_MS);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#server.close();
    this.#monitor.close();
    for (const link of this.#links) link.close();
  }

  #accept(socket: Socket): void {
    const { files } = this.#options;
    const link = new ExtensionLink(socket, {
      open: (index) => {
        const file = files[index];
        if (file === undefined)
          throw new Failure('the program has opened a file that is not mapped');
        file.opened();
        return this.#clientFor(file);
      },
      warn: (index, message) => this.#warn(`${files[index]?.database}: ${message}`),
    });
    this.#links.add(link);
    socket.on('close', () => this.#links.delete(link));
  }

  #clientFor({ database }: MappedFile): PageClient {
    const { maxTransactionMs, servers, timeoutMs } = this.#options;
    return new PageClient({
      servers,
      database,
      timeoutMs,
      maxTransactionMs,
      isReachable: () => this.#monitor.hasLeader,
    });
  }

  async #tick(): Promise<void> {
    for (const link of this.#links) link.tidyUp();
    if (![...this.#links].some(({ client }) => (client?.activeMs ?? 0) >= TICK_MS)) return;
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
    setTimeout(() => this.#recentWarnings.delete(message), QUIET_MS).unref();
    this.#options.warn(message);
  }
}

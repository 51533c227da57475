import type { ServerList } from '../wire/leader.ts';
import { ConnectionPool } from './connection-pool.ts';
import type { OpenOptions } from './database-connection.ts';
import { onLeader } from './open-connection.ts';
import { SilenceMonitor } from './silence-monitor.ts';

/** A pool of connections to the leader, which also leaves a leader that fails silently. */
export class LeaderPool extends ConnectionPool {
  readonly #silence: SilenceMonitor;

  /** @param onNew called with the address of each new leader */
  constructor(
    servers: ServerList,
    limit: number,
    options: OpenOptions,
    onNew: (address: string) => void = () => {},
  ) {
    super(onLeader(servers, options, onNew), limit);
    this.#silence = SilenceMonitor.ofLeader(this, servers);
  }

  override close(): void {
    super.close();
    this.#silence.stop();
  }
}

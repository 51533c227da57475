import { ServerList } from '../wire/leader.ts';
import { type Dial, dialWithLogin, dialWithNode, whenReady } from '../wire/socket.ts';
import { dialWithTls } from '../wire/tls.ts';
import { LeaderPool } from './leader-pool.ts';
import type { ClusterOptions } from './options.ts';
import { Subscriptions } from './subscriptions.ts';

const defaultTimeoutMs = 30_000;

/** A client's connections to its cluster, which the databases of a `Cluster` share. */
export class Links {
  readonly servers: ServerList;
  readonly pool: LeaderPool;
  readonly subscriptions: Subscriptions;
  readonly timeoutMs: number;

  /** @param onLeader called with the address of each new leader */
  constructor(options: ClusterOptions, connections: number, onLeader?: (address: string) => void) {
    const servers = new ServerList(options.servers, dialOf(options));
    const declaredTypes = options.declaredTypes === true;
    this.servers = servers;
    this.pool = new LeaderPool(servers, connections, { declaredTypes }, onLeader);
    this.timeoutMs = options.timeoutMs ?? defaultTimeoutMs;
    // Start at a random server, so that clients spread their subscriptions across the cluster.
    const first = Math.floor(Math.random() * options.servers.length);
    this.subscriptions = new Subscriptions({
      addresses: () => servers.inTurn(first),
      dial: servers.dial,
      timeoutMs: this.timeoutMs,
    });
  }

  close(): void {
    this.subscriptions.close();
    this.pool.close();
  }
}

function dialOf(options: ClusterOptions): Dial {
  const { authToken, inProcess, tls } = options;
  const { password = '', user } =
    authToken === undefined ? options : { user: '', password: authToken };
  const remote = tls === undefined ? dialWithNode : dialWithTls(dialWithNode, tls);
  const nearest: Dial = (endpoint, how) => {
    const socket = inProcess?.(endpoint);
    return socket === undefined ? remote(endpoint, how) : whenReady(socket, how.signal);
  };
  const any = inProcess === undefined ? remote : nearest;
  return user === undefined ? any : dialWithLogin(any, { user, password });
}

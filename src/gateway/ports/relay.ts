import type { RequestOf } from '../../protocol/requests.ts';
import type { Identity } from '../access/access.ts';
import type { Leader } from './cluster-view.ts';

/**
 * How a session relates to relaying.
 * - `unknown`: the client has not asked for the leader.
 * - `direct`: the client is a server or one of our programs, and asks for a relay if it needs one.
 * - `balanced`: the client was given --client-address, so it takes this server for the leader.
 * - `relaying`: this server passes the client's bytes to the leader.
 * - `relayed`: another server passes the client's bytes to this one.
 * - `dismissed`: like `relayed`, but that server is shutting down.
 */
export type Routing = 'unknown' | 'direct' | 'balanced' | 'relaying' | 'relayed' | 'dismissed';

/** Hands a connection over to its relay. `unserved` holds the requests that were already read. */
export type StartRelay = (unserved: Buffer) => void;

/** The part of `Output` that only network connections have. */
export interface RelayableOutput {
  /**
   * Opens a session for this client on the leader. Rejects with a DqliteError, which is `notLeader`
   * if another attempt may succeed.
   */
  relayTo(leader: Leader): Promise<StartRelay>;
  /**
   * Attributes this connection to the client that a relay has introduced, and returns its identity.
   * @throws DqliteError if this server would refuse a direct connection from that client
   */
  adoptRelayed(introduction: RequestOf<'relayFor'>): Identity;
}

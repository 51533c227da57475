import type { RemoteNode } from '../../../src/cluster/raft-thread/node-end.ts';
import type { Driver, DriverDependencies } from '../../../src/raft/driver.ts';
import type { Outbound } from '../../../src/raft/events.ts';
import type { ServerId } from '../../../src/raft/types.ts';
import type { Host } from './host.ts';

/** The Raft instance of one process, independent of its transport. */
export interface RaftProcess extends RemoteNode {
  readonly driver: Pick<Driver, 'request' | 'leaderLeaseUntil'>;
  start(): Promise<void>;
}

/** The dependencies of a Raft instance, except for its transport. */
export interface RaftDependencies extends Omit<DriverDependencies, 'transport'> {
  /** Called just before a message is sent. The socket network does not call it. */
  readonly sending: (outbound: Outbound) => void;
}

/**
 * The network between the hosts. It never corrupts data, but anything else can happen until `calm`
 * is called.
 */
export interface Network {
  /** Creates the Raft instance for a new process on `host`, connected to its peers. */
  createRaft(host: Host, deps: RaftDependencies): RaftProcess;
  /**
   * Called when a process dies, which breaks all its connections. After a power cut, the peers are
   * not notified.
   */
  died(host: Host, how: 'power cut' | 'kill'): void;
  /** Blocks all traffic in one direction until `heal` is called. */
  cut(from: ServerId, to: ServerId): void;
  /** Delays all traffic in one direction until `heal` is called. */
  slow(from: ServerId, to: ServerId, byMs: number): void;
  heal(): void;
  /** Breaks a link, dropping the most recently sent data. */
  breakLink(from: ServerId, to: ServerId): void;
  /** Stops injecting faults, so that everything arrives promptly. */
  calm(): void;
  /** Limits the bandwidth of every connection. Only networks that carry bytes support this. */
  throttle?(bytesPerMs: number): void;
}

/** The network's fault model. Probabilities are in percent, and times in milliseconds. */
export interface NetworkOptions {
  /**
   * The kind of transport:
   * - `sockets` carries the bytes of the daemon's real peer links.
   * - `links` delivers messages in order. When a link breaks, the most recent messages in flight
   *   are lost.
   * - `datagrams` drops, duplicates and reorders individual messages.
   */
  readonly kind: 'sockets' | 'links' | 'datagrams';
  readonly lossPercent: number;
  readonly duplicatePercent: number;
  readonly slowPercent: number;
  readonly slowMs: number;
  readonly maxDelayMs: number;
}

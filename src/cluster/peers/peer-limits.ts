import { maxPeerPayloadBytes } from '../../protocol/peer-codec.ts';

/** Memory limits and timeouts for peer connections. */
export interface PeerLimits {
  /** The timeout for one connection attempt. */
  readonly connectTimeoutMs: number;
  /**
   * The delay after the first failed connection attempt. It roughly doubles after each further
   * failure.
   */
  readonly firstRetryMs: number;
  /** The maximum delay between connection attempts. */
  readonly maxRetryMs: number;
  /** Messages queued for the peer are dropped after this many failed attempts. */
  readonly retriesWithMessages: number;
  /**
   * If a link breaks after being open for at least this long, it reconnects immediately. If it
   * breaks sooner, that counts as a failed connection attempt.
   */
  readonly stableAfterMs: number;
  /** A link is closed if the kernel does not accept a write within this time. */
  readonly writeTimeoutMs: number;
  /** A link is closed if the peer does not respond to a request within this time. */
  readonly silenceTimeoutMs: number;
  /**
   * The response timeout after a snapshot has been sent. It allows for the time that the peer needs
   * to store and restore the snapshot.
   */
  readonly restoreTimeoutMs: number;
  /**
   * The interval at which a follower tells the leader that it is still processing an incoming
   * snapshot.
   */
  readonly keepaliveMs: number;
  /**
   * The maximum number of bytes queued per peer. Further messages are dropped, and Raft is
   * notified.
   */
  readonly queuedBytes: number;
  /**
   * The maximum number of messages queued per peer. Further messages are dropped, and Raft is
   * notified.
   */
  readonly queuedMessages: number;
  /**
   * The maximum size of one write. `writeTimeoutMs` applies per write, so a smaller limit detects a
   * broken link sooner.
   */
  readonly writeBytes: number;
  /** The maximum number of outbound links. Opening another one evicts the least recently used. */
  readonly links: number;
  /**
   * The maximum number of connections that may wait to be vetted by `PeerVetting`. Beyond that,
   * the oldest one is closed.
   */
  readonly pendingNewcomers: number;
  /** The minimum interval between rounds of membership queries. */
  readonly askIntervalMs: number;
  /** The timeout for a membership query. */
  readonly askTimeoutMs: number;
  /**
   * The interval between searches for members that have changed their address. Searches run only
   * while this server knows of no leader.
   */
  readonly searchIntervalMs: number;
  /**
   * When an unknown server connects, this server asks the members that it knows whether that server
   * belongs to the cluster. If none of them can name a leader for this long, it asks the unknown
   * server itself for its member list (see `PeerVetting`).
   */
  readonly noLeaderTimeoutMs: number;
  /**
   * How many bytes of an incoming snapshot may be queued for the disk before this server stops
   * reading from the connection.
   */
  readonly snapshotQueuedBytes: number;
  /**
   * The maximum uncompressed size of a snapshot accepted from a peer. Snapshots are streamed to
   * disk and may be larger than memory, so this only catches a corrupt header.
   */
  readonly snapshotBytes: number;
  /**
   * The maximum total size of the partially received messages from all peers. Above this limit,
   * inbound connections are closed to free memory, though never the connection from the leader.
   */
  readonly unfinishedBytes: number;
  /** The minimum interval between warnings about the same peer. */
  readonly warningIntervalMs: number;
}

/** Returns the limits for a server with the given election timeout. */
export function peerLimits(electionTimeoutMs: number): PeerLimits {
  return {
    connectTimeoutMs: Math.min(Math.max(electionTimeoutMs, 500), 5000),
    firstRetryMs: 20,
    maxRetryMs: 1000,
    retriesWithMessages: 6,
    stableAfterMs: 1000,
    writeTimeoutMs: 10_000,
    silenceTimeoutMs: Math.max(2 * electionTimeoutMs, 2000),
    restoreTimeoutMs: 60_000,
    keepaliveMs: Math.min(electionTimeoutMs / 10, 500),
    queuedBytes: 64 * 1024 * 1024,
    queuedMessages: 4096,
    writeBytes: 1024 * 1024,
    links: 128,
    pendingNewcomers: 32,
    askIntervalMs: Math.max(electionTimeoutMs / 6, 50),
    askTimeoutMs: Math.max(electionTimeoutMs / 3, 500),
    searchIntervalMs: Math.max(electionTimeoutMs / 6, 250),
    noLeaderTimeoutMs: Math.max(3 * electionTimeoutMs, 3000),
    snapshotQueuedBytes: 4 * 1024 * 1024,
    snapshotBytes: 2 ** 48,
    unfinishedBytes: maxPeerPayloadBytes + 64 * 1024 * 1024,
    warningIntervalMs: 10_000,
  };
}

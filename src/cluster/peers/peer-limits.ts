import { totalmem } from 'node:os';
import { maxPeerPayloadBytes } from '../../protocol/peer-codec.ts';

/** Limits on the memory and the time that connections with other servers take. */
export interface PeerLimits {
  /** How long an attempt to connect may take. */
  readonly connectTimeoutMs: number;
  /** The first pause after a failed attempt to connect. Each further pause is about twice as long. */
  readonly firstRetryMs: number;
  /** The longest pause after a failed attempt to connect. */
  readonly longestRetryMs: number;
  /** After so many failed attempts the messages that wait for the peer are dropped. */
  readonly retriesWithMessages: number;
  /**
   * When a link breaks that was open for this time, this server connects again at once. A link that breaks earlier counts as
   * a failed attempt.
   */
  readonly stableAfterMs: number;
  /** A link is closed when the kernel does not take a write within this time. */
  readonly writeTimeoutMs: number;
  /** A link is closed when the peer does not answer a request within this time. */
  readonly silenceTimeoutMs: number;
  /** How long a peer may take to answer after a snapshot, which it has to store and restore first. */
  readonly restoreTimeoutMs: number;
  /** How often a follower tells the leader that it is still busy with its snapshot. */
  readonly keepaliveMs: number;
  /** How many bytes may wait for one peer. Further messages are dropped, and Raft hears of it. */
  readonly queuedBytes: number;
  /** How many messages may wait for one peer. Further messages are dropped, and Raft hears of it. */
  readonly queuedMessages: number;
  /** Most bytes in one write. `writeTimeoutMs` applies to each write, so a small limit detects a broken link sooner. */
  readonly writeBytes: number;
  /** Most links from this server to others. A further link closes the link that was not used for the longest time. */
  readonly links: number;
  /** How many newcomers may wait for a decision of `PeerAdmission`. A further newcomer closes the oldest connection. */
  readonly strangers: number;
  /** The shortest pause between two rounds of questions about the members of the cluster. */
  readonly askIntervalMs: number;
  /** How long another server may take to answer such a question. */
  readonly askTimeoutMs: number;
  /** The pause between two searches for members at other addresses, while this server knows no leader. */
  readonly searchIntervalMs: number;
  /** When no known member names a leader for this time, `PeerAdmission` asks the newcomer itself. */
  readonly patienceMs: number;
  /** How many bytes of an arriving snapshot may wait for the disk. Then this server stops reading from the connection. */
  readonly snapshotQueuedBytes: number;
  /**
   * Size of the largest snapshot that is accepted. Databases are held in memory, so a larger snapshot could not be restored.
   */
  readonly snapshotBytes: number;
  /** Most bytes of incomplete messages from all peers together. Beyond it connections are closed, but never the leader's. */
  readonly unfinishedBytes: number;
  /** The shortest pause between two warnings about the same peer. */
  readonly warningIntervalMs: number;
}

/** The limits for a server with this election timeout. */
export function peerLimits(electionTimeoutMs: number): PeerLimits {
  return {
    connectTimeoutMs: Math.min(Math.max(electionTimeoutMs, 500), 5000),
    firstRetryMs: 20,
    longestRetryMs: 1000,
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
    strangers: 32,
    askIntervalMs: Math.max(electionTimeoutMs / 6, 50),
    askTimeoutMs: Math.max(electionTimeoutMs / 3, 500),
    searchIntervalMs: Math.max(electionTimeoutMs / 6, 250),
    patienceMs: Math.max(3 * electionTimeoutMs, 3000),
    snapshotQueuedBytes: 4 * 1024 * 1024,
    snapshotBytes: totalmem(),
    unfinishedBytes: maxPeerPayloadBytes + 64 * 1024 * 1024,
    warningIntervalMs: 10_000,
  };
}

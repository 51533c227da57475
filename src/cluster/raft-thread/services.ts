import type { MessagePort } from 'node:worker_threads';
import type { Term } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { TraceOptions } from '../../observe/trace-writer.ts';
import type { Milestone } from '../../protocol/milestones.ts';
import type { Settlement, Ticket, Transition } from '../../raft/events.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import type { LongTurn } from '../../runtime/process/turn-monitor.ts';
import type { LentData } from '../../runtime/rpc/lent-data.ts';
import type { PackedError } from '../../runtime/rpc/packed-error.ts';
import { type Address, service } from '../../runtime/rpc/remote.ts';
import type { CompactionGoal, CompactionStep } from '../../storage/compaction.ts';
import type { Damage, DamageAtStart, Repaired } from '../../storage/scrub/damage.ts';
import type { HeldCheckpoint } from '../../vfs/checkpoint/checkpoint-port.ts';
import type { RaftRequest } from '../consensus/raft-consensus.ts';
import type { Place, RaftNodeOptions, RaftNodeStatus } from '../consensus/raft-node.ts';
import type { RaftStorageOptions } from '../consensus/raft-storage.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { PeerTlsOptions } from '../peers/peer-tls.ts';
import type { LentSnapshot } from './lent-snapshot.ts';
import type { PackedCommand } from './packed-commands.ts';
import type { PackedEntries } from './packed-entries.ts';
import type { Packed } from './packed-locations.ts';
import type { HandoverAddress } from './peer-handover.ts';
import type { RelayedSocket } from './peer-relay.ts';

/** The Raft thread's startup data. */
export interface RaftThreadData {
  readonly node: RaftNodeOptions;
  readonly storage: RaftStorageOptions;
  /** Log messages below this level are dropped on the Raft thread. */
  readonly logLevel: string;
  /**
   * The growth in buffer memory that triggers an early garbage collection on the Raft thread (see
   * `collectEarly`). If undefined, V8 decides when to collect garbage.
   */
  readonly garbageBytes?: number | undefined;
  readonly trace: TraceOptions;
  /** Undefined if the servers communicate in plaintext. */
  readonly tls: PeerTlsOptions | undefined;
  readonly handover: HandoverAddress;
  /** The memory backing a `SharedLeaderLease`. All threads use the same clock. */
  readonly lease: SharedArrayBuffer;
  /** The port through which another thread reads the committed log, if any. */
  readonly log?: MessagePort | undefined;
  /**
   * How long a leader's main thread may hang before the Raft thread kills the process. If
   * undefined, there is no limit.
   */
  readonly mainThreadLimitMs: number | undefined;
}

/** The interface through which the state machine and the sessions on the main thread call Raft. */
export interface NodeService {
  /** Submits proposals for one term. Their tickets are consecutive, starting at `firstTicket`. */
  propose(term: Term, firstTicket: Ticket, commands: readonly PackedCommand[]): void;
  ask(ticket: Ticket, request: RaftRequest): void;
  /**
   * Reports that the state machine has applied `bytes` of the data delivered by
   * `MachineService.apply`.
   */
  applied(bytes: number): void;
}

/**
 * The interface through which Raft drives the state machine on the main thread. See
 * `CheckpointedMachine`.
 */
export interface MachineService {
  apply(entries: PackedEntries): void;
  transition(transition: Transition): void;
  /** Reports the outcome of a request. See `RaftRequests`. */
  settle(settlement: Settlement): void;
  takeSnapshot(): LentSnapshot;
  restore(
    meta: SnapshotMeta,
    snapshot: LentSnapshot,
    checkpoint: LentData<Packed<HeldCheckpoint>> | undefined,
  ): Promise<void>;
}

/**
 * The Raft thread's control interface. See `RaftThread` for the methods that are not documented
 * here.
 */
export interface RaftThreadService {
  load(place: Place): Promise<void>;
  start(): Promise<DamageAtStart>;
  missingFiles(): Promise<Damage[]>;
  /**
   * Takes over the socket with this number, which arrives through `DescriptorSender`. If `sender`
   * is undefined, the peer uses TLS and has not identified itself yet.
   */
  adopt(number: number, leftover: Uint8Array, sender: Introduction | undefined): void;
  adoptRelayed(socket: Address<RelayedSocket>, leftover: Uint8Array, sender: Introduction): void;
  useCluster(name: string): void;
  recall(seen: Milestone): void;
  useAddresses(host: string, ips: readonly string[]): void;
  useTls(tls: PeerTlsOptions): void;
  status(): RaftThreadStatus;
  /**
   * Fetches from another server a page that is unreadable on the local disk.
   * @param response the shared memory of a `PageReply`, which receives the page. The main thread is
   * blocked, so it cannot receive a return value.
   */
  rescue(checksum: number, response: SharedArrayBuffer): Promise<void>;
  repair(damage: Damage, page: Uint8Array | undefined): Promise<Repaired>;
  reclaim(): Promise<void>;
  setLogLevel(level: string): void;
  wantSnapshot(): void;
  compact(goal: CompactionGoal): Promise<CompactionStep>;
  retryCheckpoint(): void;
  keepCompiledCode(): void;
  stop(): Promise<void>;
}

/** The main thread's control interface. */
export interface MainThreadService {
  /** Shows that the main thread is not hung, and returns the size of its heap in bytes. */
  ping(): number;
  /**
   * Reports that the test descriptor has reached the Raft thread, which shows that sockets can be
   * moved between the threads (see `DescriptorSender.confirmed`).
   */
  probed(): void;
  useAddresses(host: string, ips: readonly string[]): void;
  fatal(error: PackedError): void;
}

/** The status of Raft and of the Raft thread itself. */
export interface RaftThreadStatus extends RaftNodeStatus {
  readonly longestTurn: LongTurn;
}

/**
 * The addresses of the services that the threads offer each other. The first two run on the Raft
 * thread.
 */
export const services = {
  node: service<NodeService>('node'),
  raftThread: service<RaftThreadService>('raftThread'),
  machine: service<MachineService>('machine'),
  mainThread: service<MainThreadService>('mainThread'),
  logger: service<Omit<Logger, 'child'>>('logger'),
};

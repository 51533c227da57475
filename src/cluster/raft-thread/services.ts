import type { MessagePort } from 'node:worker_threads';
import type { Term } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { TraceOptions } from '../../operations/observe/trace-writer.ts';
import type { HeldCheckpoint } from '../../pages/checkpoint-port.ts';
import type { Settlement, Ticket, Transition } from '../../raft/events.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import type { LongTurn } from '../../runtime/process/turn-watch.ts';
import type { Damage, Repaired } from '../../storage/scrub/damage.ts';
import type { LentData } from '../../threads/lent-data.ts';
import type { PackedError } from '../../threads/packed-error.ts';
import { type Address, service } from '../../threads/remote.ts';
import type { RaftQuestion } from '../consensus/raft-consensus.ts';
import type { RaftNodeOptions, RaftNodeStatus } from '../consensus/raft-node.ts';
import type { RaftStorageOptions } from '../consensus/raft-storage.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { PeerTlsOptions } from '../peers/peer-tls.ts';
import type { LentSnapshot } from './lent-snapshot.ts';
import type { PackedCommand } from './packed-commands.ts';
import type { PackedEntries } from './packed-entries.ts';
import type { HandoverAddress } from './peer-handover.ts';
import type { RelayedSocket } from './peer-relay.ts';

/** What the Raft thread is started with. */
export interface RaftThreadData {
  readonly node: RaftNodeOptions;
  readonly storage: RaftStorageOptions;
  /** Log lines below this level do not leave the Raft thread. */
  readonly logLevel: string;
  /** See `collectEarly`. If undefined, V8 decides when to collect garbage. */
  readonly garbageBytes?: number | undefined;
  readonly trace: TraceOptions;
  /** Undefined: the servers speak with each other in plain text. */
  readonly tls: PeerTlsOptions | undefined;
  readonly handover: HandoverAddress;
  /** The memory of a SharedLease. All threads have the same clock. */
  readonly lease: SharedArrayBuffer;
  /** Another thread reads the committed log here. Undefined: none does. */
  readonly log?: MessagePort | undefined;
  /** How long the main thread of a leader may hang before the Raft thread ends the process. Undefined: for ever. */
  readonly mainThreadLimitMs: number | undefined;
}

/** Raft, for the state machine and the sessions on the main thread. */
export interface NodeService {
  /** Proposals of one leadership. Their tickets count up from `firstTicket`. */
  propose(term: Term, firstTicket: Ticket, commands: readonly PackedCommand[]): void;
  ask(ticket: Ticket, question: RaftQuestion): void;
  /** The machine has applied `bytes` of what `MachineService.apply` brought. */
  applied(bytes: number): void;
}

/** The state machine on the main thread, for Raft. See `CheckpointedMachine`. */
export interface MachineService {
  apply(entries: PackedEntries): void;
  transition(transition: Transition): void;
  /** The outcome of a request: see `RaftRequests`. */
  settle(settlement: Settlement): void;
  takeSnapshot(): LentSnapshot;
  restore(
    meta: SnapshotMeta,
    snapshot: LentSnapshot,
    checkpoint: LentData<HeldCheckpoint> | undefined,
  ): Promise<void>;
}

/** The Raft thread itself. `RaftThread` describes the methods that are not described here. */
export interface RaftThreadService {
  start(): Promise<void>;
  /** The socket with this number comes through `DescriptorSender`. Without `sender` the other server speaks TLS, and has not said who it is. */
  adopt(number: number, leftover: Uint8Array, sender: Introduction | undefined): void;
  adoptRelayed(socket: Address<RelayedSocket>, leftover: Uint8Array, sender: Introduction): void;
  useCluster(name: string): void;
  useTls(tls: PeerTlsOptions): void;
  status(): RaftThreadStatus;
  /** @param answer the memory of a `PageAnswer`: the main thread is blocked, and cannot receive a result */
  rescue(checksum: number, answer: SharedArrayBuffer): Promise<void>;
  repair(damage: Damage, page: Uint8Array | undefined): Promise<Repaired>;
  setLogLevel(level: string): void;
  wantSnapshot(): void;
  keepCompiledCode(): void;
  stop(): Promise<void>;
}

/** The main thread itself. */
export interface MainThreadService {
  /** Does nothing: the answer shows that the main thread does not hang. */
  areYouThere(): void;
  /** See `DescriptorSender.confirmed`. */
  probed(): void;
  fatal(error: PackedError): void;
}

/** What the Raft thread says of Raft, and of itself. */
export interface RaftThreadStatus extends RaftNodeStatus {
  readonly longestTurn: LongTurn;
}

/** The addresses of the services. The Raft thread serves the first two. */
export const services = {
  node: service<NodeService>('node'),
  raftThread: service<RaftThreadService>('raftThread'),
  machine: service<MachineService>('machine'),
  mainThread: service<MainThreadService>('mainThread'),
  logger: service<Omit<Logger, 'child'>>('logger'),
};

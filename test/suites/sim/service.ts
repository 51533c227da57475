import type { ServerId, Term } from '../../../src/base/ids.ts';
import type { Consensus } from '../../../src/gateway/ports/consensus.ts';
import type { Proposer } from '../../../src/replica/proposer.ts';
import type { CheckpointedMachine } from '../../../src/vfs/checkpoint/checkpoint-port.ts';
import type { Chain } from './chain.ts';

/** What a process offers its clients: a state machine, and any layers in front of it. */
export interface Service extends CheckpointedMachine {
  /** Connects the service to Raft. Must be called first. */
  attach(consensus: Consensus, proposer: Proposer): void;
  /** The index of the last applied entry. */
  readonly index: number;
  /** Whether a snapshot is being restored, during which the state corresponds to no index. */
  readonly restoring: boolean;
  /** The term in which this server may serve clients as leader. */
  readonly leadingTerm: Term | undefined;
  /** The hash of the applied entries, if the state machine keeps one. */
  readonly chain: Chain | undefined;
  /** Returns a string that is equal only for equal states. */
  image(): string;
}

/** The clients of a simulated world. */
export interface Clients {
  /** The number of acknowledged writes. */
  readonly acknowledged: number;
  /** The number of completed reads. */
  readonly reads: number;
  start(): void;
  /** Sends one extra read to a server that may be about to be deposed. */
  probe(id: ServerId): void;
  /** Sends one extra write of about `bytes` to a server, and does not retry it. */
  writeTo(id: ServerId, bytes: number): void;
  /** Stops losing requests and reduces the load. */
  calm(): void;
  /**
   * Describes any impossible result that the clients saw. Called at the end, once all hosts agree.
   */
  check(): string | undefined;
}

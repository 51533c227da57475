import type { MessagePort } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import type { Index, Term } from '../../base/ids.ts';
import type { TraceOptions } from '../../operations/observe/trace-writer.ts';
import type { PagesInLog } from '../../protocol/part-in-log.ts';
import { entryTypeNumbers, entryTypeOf } from '../../protocol/peer-codec.ts';
import { encoded, type UnencodedPart } from '../../protocol/unencoded-part.ts';
import type { Applied, Settlement, Ticket, Transition } from '../../raft/events.ts';
import type { SnapshotData, SnapshotMeta } from '../../raft/types.ts';
import type { LongTurn } from '../../runtime/process/turn-watch.ts';
import type { Damage, Repaired } from '../../storage/scrub/damage.ts';
import type { RaftQuestion } from '../consensus/raft-consensus.ts';
import type { RaftNodeOptions, RaftNodeStatus } from '../consensus/raft-node.ts';
import type { RaftStorageOptions } from '../consensus/raft-storage.ts';
import type { Introduction } from '../peers/introduction.ts';
import type { PeerTlsOptions } from '../peers/peer-tls.ts';
import type { LaneAddress } from './fast-lane.ts';
import type { HandoverAddress } from './peer-handover.ts';
import type { RelayMessage } from './peer-relay.ts';
import type { LentChanges, LentFile, SnapshotStreamMessage } from './snapshot-stream.ts';

/** What the Raft thread is started with. */
export interface RaftThreadData {
  readonly node: RaftNodeOptions;
  readonly storage: RaftStorageOptions;
  /** Log lines below this level do not leave the Raft thread. */
  readonly logLevel: string;
  readonly trace: TraceOptions;
  /** Undefined: the servers speak with each other in plain text. */
  readonly tls: PeerTlsOptions | undefined;
  readonly handover: HandoverAddress;
  /** The memory of a SharedLease. All threads have the same clock. */
  readonly lease: SharedArrayBuffer;
  /** The Raft thread's end of the fast lane. Undefined without the addon. */
  readonly lane: LaneAddress | undefined;
  /** Another thread reads the committed log here. Undefined: none does. */
  readonly log?: MessagePort | undefined;
  /** How long the main thread of a leader may hang before the Raft thread ends the process. Undefined: for ever. */
  readonly mainThreadLimitMs: number | undefined;
  /** One word, in which the main thread counts its answers to `areYouThere`. */
  readonly answers: Int32Array;
}

/** From the main thread to Raft. `mainSnapshot` and `raftSnapshot` say which thread has the snapshot. */
export type ToNode =
  | ProposeBatch
  | (RaftQuestion & { readonly ticket: Ticket })
  | { readonly type: 'mainSnapshot' | 'raftSnapshot'; readonly message: SnapshotStreamMessage }
  | {
      readonly type: 'snapshotReady';
      readonly request: number;
      readonly snapshot: number;
      readonly sizeBytes: number;
      readonly knowsChanges: boolean;
      readonly places: SnapshotData['places'];
    }
  | { readonly type: 'restored'; readonly request: number; readonly error: string | undefined }
  /** The machine has applied `bytes` of what `apply` brought. */
  | { readonly type: 'applied'; readonly bytes: number };

/** From the main thread to the Raft thread. */
export type ToRaft =
  | ToNode
  /** The machine is ready. */
  | { readonly type: 'start' }
  | {
      readonly type: 'adopt';
      readonly number: number;
      readonly sender: Introduction;
      readonly leftover: Uint8Array;
      readonly relayed: boolean;
    }
  /** Another server has connected, and speaks TLS. The Raft thread does the handshake. */
  | { readonly type: 'adoptTls'; readonly number: number; readonly leftover: Uint8Array }
  /** The name of the cluster to which this server belongs. */
  | { readonly type: 'cluster'; readonly name: string }
  /** The certificates have changed, or who may connect as a server. */
  | { readonly type: 'tls'; readonly tls: PeerTlsOptions }
  | { readonly type: 'relay'; readonly message: RelayMessage }
  | { readonly type: 'status'; readonly request: number }
  | { readonly type: 'logLevel'; readonly level: string }
  /** The main thread needs the page with this checksum, and waits: see `PageAnswer`. */
  | { readonly type: 'rescue'; readonly checksum: number; readonly answer: SharedArrayBuffer }
  /** See `DiskRaftStore.repair`. */
  | {
      readonly type: 'repair';
      readonly request: number;
      readonly damage: Damage;
      readonly page: Uint8Array | undefined;
    }
  /** See `Driver.wantSnapshot`. */
  | { readonly type: 'wantSnapshot' }
  | { readonly type: 'keepCompiledCode' }
  | { readonly type: 'stop' };

/** From Raft to the main thread. The order of the first four matters: they drive the machine. */
export type FromNode =
  | AppliedBatch
  | { readonly type: 'transition'; readonly transition: Transition }
  | { readonly type: 'takeSnapshot'; readonly request: number }
  | {
      readonly type: 'restore';
      readonly request: number;
      readonly meta: SnapshotMeta;
      readonly snapshot: number;
      readonly sizeBytes: number;
      readonly knowsChanges: boolean;
      /** Where its pages are. Undefined: they cannot be read one by one. */
      readonly file: LentFile | undefined;
    }
  /** See `SnapshotData.filed`. */
  | { readonly type: 'filed'; readonly snapshot: number; readonly changes: LentChanges }
  | { readonly type: 'settle'; readonly settlement: Settlement }
  | { readonly type: 'mainSnapshot' | 'raftSnapshot'; readonly message: SnapshotStreamMessage };

/** From the Raft thread to the main thread. */
export type FromRaft =
  | FromNode
  | { readonly type: 'started' }
  | { readonly type: 'areYouThere' }
  | { readonly type: 'probed' }
  | { readonly type: 'relay'; readonly message: RelayMessage }
  | {
      readonly type: 'log';
      readonly level: LogLevel;
      readonly fields: Record<string, unknown>;
      readonly message: string;
    }
  | { readonly type: 'status'; readonly request: number; readonly status: RaftThreadStatus }
  | { readonly type: 'repaired'; readonly request: number; readonly repaired: Repaired }
  | { readonly type: 'fatal'; readonly error: PackedError }
  | { readonly type: 'stopped' };

/** What the Raft thread says of Raft, and of itself. */
export interface RaftThreadStatus extends RaftNodeStatus {
  readonly longestTurn: LongTurn;
}

/** An error as a message: threads cannot send each other its class. */
export interface PackedError {
  readonly name: string;
  readonly message: string;
  readonly code: unknown;
  readonly stack: string | undefined;
}

export function packError(error: unknown): PackedError {
  if (!(error instanceof Error)) {
    return { name: 'Error', message: String(error), code: undefined, stack: undefined };
  }
  const { name, message, stack } = error;
  return { name, message, stack, code: 'code' in error ? error.code : undefined };
}

/** The error of the other thread. Use its `name` and `code`, not its class. */
export function unpackError({ name, message, code, stack }: PackedError): Error {
  return Object.assign(new Error(message), { name, code, stack });
}

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** Proposals of one leadership. Their commands, or the pages for them, lie in memory that both threads share. */
export interface ProposeBatch {
  readonly type: 'propose';
  readonly term: Term;
  readonly tickets: readonly Ticket[];
  /** The commands in order. Commands of one piece lie behind each other. */
  readonly pieces: readonly (CommandPiece | UnencodedPart)[];
}

interface CommandPiece {
  readonly memory: SharedArrayBuffer;
  readonly start: number;
  readonly sizes: readonly number[];
}

/** Makes a batch. A command that is not in shared memory is copied there. */
export function batchProposals(
  term: Term,
  proposals: readonly { readonly ticket: Ticket; readonly command: Buffer | UnencodedPart }[],
): ProposeBatch {
  const tickets: Ticket[] = [];
  const pieces: (UnencodedPart | (CommandPiece & { readonly sizes: number[] }))[] = [];
  let end = 0;
  for (const { ticket, command } of proposals) {
    tickets.push(ticket);
    if (!(command instanceof Uint8Array)) {
      pieces.push(command);
      continue;
    }
    const { buffer, byteOffset, length } = shared(command);
    const last = pieces.at(-1);
    const goesOn = last !== undefined && 'sizes' in last && last.memory === buffer;
    if (goesOn && byteOffset === end) last.sizes.push(length);
    else pieces.push({ memory: buffer, start: byteOffset, sizes: [length] });
    end = byteOffset + length;
  }
  return { type: 'propose', term, tickets, pieces };
}

function shared(command: Buffer): Buffer<SharedArrayBuffer> {
  if (command.buffer instanceof SharedArrayBuffer) return command as Buffer<SharedArrayBuffer>;
  const copy = Buffer.from(new SharedArrayBuffer(command.length));
  copy.set(command);
  return copy;
}

/** The proposals of a batch. The commands are views of the shared memory, or are encoded now. */
export function unbatchProposals(
  batch: ProposeBatch,
): { readonly ticket: Ticket; readonly command: Buffer }[] {
  const proposals: { ticket: Ticket; command: Buffer }[] = [];
  const add = (command: Buffer): void => {
    const ticket = batch.tickets[proposals.length];
    assert(ticket !== undefined, 'each command has a ticket');
    proposals.push({ ticket, command });
  };
  for (const piece of batch.pieces) {
    if (!('sizes' in piece)) {
      add(encoded(piece));
      continue;
    }
    let at = piece.start;
    for (const size of piece.sizes) {
      add(Buffer.from(piece.memory, at, size));
      at += size;
    }
  }
  return proposals;
}

/** Consecutive committed entries, as columns. Own proposals have no data: the main thread has it. */
export interface AppliedBatch {
  readonly type: 'apply';
  readonly firstIndex: Index;
  readonly terms: readonly number[];
  readonly types: readonly number[];
  /** 0 for entries of others. */
  readonly tickets: readonly Ticket[];
  readonly sizes: readonly number[];
  readonly data: ArrayBuffer;
  /** See `Applied`. Absent: all data is whole. */
  readonly pages?: readonly (PagesInLog | undefined)[] | undefined;
}

/** Makes a batch with a copy of the data, whose memory moves to the main thread. The log keeps its own. */
export function batchApplied(entries: readonly Applied[]): AppliedBatch {
  const [first] = entries;
  assert(first !== undefined, 'a batch has entries');
  const data: Buffer[] = [];
  const terms: number[] = [];
  const types: number[] = [];
  const tickets: number[] = [];
  const sizes: number[] = [];
  for (const { entry, ticket } of entries) {
    assert(entry.index === first.entry.index + terms.length, 'applied entries are consecutive');
    terms.push(entry.term);
    types.push(entryTypeNumbers[entry.type]);
    tickets.push(ticket ?? 0);
    sizes.push(ticket === undefined ? entry.data.length : 0);
    if (ticket === undefined) data.push(entry.data);
  }
  const firstIndex = first.entry.index;
  const isWhole = entries.every(({ pages }) => pages === undefined);
  const pages = isWhole ? undefined : entries.map((one) => one.pages);
  return { type: 'apply', firstIndex, terms, types, tickets, sizes, data: joined(data), pages };
}

/** Takes a batch apart; the data are views of it. */
export function unbatchApplied(batch: AppliedBatch): Applied[] {
  const data = cut(batch.data, batch.sizes);
  return batch.terms.map((term, i) => {
    const type = entryTypeOf(batch.types[i] ?? 0);
    assert(type !== undefined, 'entries keep their type between threads');
    const index = (batch.firstIndex + i) as Index;
    const entry = { index, term: term as Term, type, data: data[i] ?? Buffer.alloc(0) };
    return { entry, ticket: batch.tickets[i] || undefined, pages: batch.pages?.[i] };
  });
}

function joined(buffers: readonly Buffer[]): ArrayBuffer {
  let sizeBytes = 0;
  for (const { length } of buffers) sizeBytes += length;
  // `new Uint8Array` would fill the memory with zeros first.
  const all = Buffer.allocUnsafeSlow(sizeBytes);
  let at = 0;
  for (const buffer of buffers) {
    all.set(buffer, at);
    at += buffer.length;
  }
  return all.buffer;
}

function cut(data: ArrayBuffer, sizes: readonly number[]): Buffer[] {
  let at = 0;
  return sizes.map((size) => {
    at += size;
    return Buffer.from(data, at - size, size);
  });
}

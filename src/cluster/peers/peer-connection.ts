import type { Readable } from 'node:stream';
import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import { WireError } from '../../base/errors.ts';
import type { Term } from '../../base/ids.ts';
import { PeerFramer, type PeerItem, type SnapshotChunk } from '../../protocol/peer-framer.ts';
import {
  type EndSnapshot,
  type InstallSnapshotHeader,
  keepaliveOffer,
  type LackingPages,
  type OfferSnapshot,
  type PageContents,
  type PageHashes,
} from '../../protocol/snapshot-messages.ts';
import type { Sender } from '../../raft/events.ts';
import type { ArrivingContent, RaftStore, TransportEvents } from '../../raft/ports.ts';
import { type OwnPagesUse, SnapshotAssembly } from '../catch-up/snapshot-assembly.ts';
import type { PeerLimits } from './peer-limits.ts';
import { SnapshotInflow } from './peer-snapshot-inflow.ts';

/** The dependencies that all connections from other servers share. */
export interface ConnectionDependencies {
  readonly limits: PeerLimits;
  readonly clock: Clock;
  readonly store: Pick<RaftStore, 'receiveSnapshot'>;
  readonly events: Omit<TransportEvents, 'unreachable' | 'disconnected' | 'snapshotKeepalive'> & {
    /** The peer lacks pages of the snapshot that this server sends. */
    lacksPages(from: Sender, answer: LackingPages): void;
  };
  /** Sends such an answer of this server. */
  readonly answer: (to: Sender, answer: LackingPages) => void;
  readonly ownPages: OwnPagesUse;
  /** Called while a long message arrives. It is held in memory until it is complete. */
  readonly gathering: () => void;
}

/** A snapshot that arrives: whole through `inflow`, or in pages. */
interface Installing {
  readonly header: Omit<InstallSnapshotHeader, 'kind'>;
  readonly inflow?: SnapshotInflow;
  readonly assembly?: SnapshotAssembly;
}

/** `gathering` is called when more than this has arrived of a message. */
const LONG_BYTES = 1024 * 1024;
/** How often Raft hears that a snapshot is still arriving. */
const ARRIVING_INTERVAL_MS = 50;

/**
 * A connection from another server. Reads its messages and hands them to Raft in order. Nothing is sent on it: answers leave
 * through the `PeerLink` to that server. Bytes that are not a message end the connection.
 */
export class PeerConnection {
  readonly sender: Sender;
  readonly #stream: Readable;
  readonly #deps: ConnectionDependencies;
  readonly #ended: (error: Error | undefined) => void;
  readonly #framer = new PeerFramer();
  #over = false;
  /** This server reads from no peer at present: see `pause`. */
  #paused = false;
  #installing: Installing | undefined;
  /** A snapshot has arrived completely. Later messages wait until it is on disk. */
  #storing = false;
  #arrivingAt = Number.NEGATIVE_INFINITY;

  /** @param ended called once at the end, with an error if there is one to log. Not called after `destroy`. */
  constructor(
    stream: Readable,
    sender: Sender,
    deps: ConnectionDependencies,
    ended: (error: Error | undefined) => void,
  ) {
    this.#stream = stream;
    this.sender = sender;
    this.#deps = deps;
    this.#ended = ended;
  }

  /** Starts to read. @param leftover bytes that have arrived after CONNECT */
  start(leftover: Buffer, paused: boolean): void {
    this.#paused = paused;
    this.#stream.on('data', (chunk: Buffer) => this.#received(chunk));
    this.#stream.on('error', () => this.#end(undefined));
    this.#stream.on('close', () => this.#end(undefined));
    this.#stream.on('end', () => this.#end(undefined));
    if (leftover.length > 0) this.#framer.push(leftover);
    this.#goOn();
  }

  pause(): void {
    this.#paused = true;
    this.#stream.pause();
  }

  resume(): void {
    this.#paused = false;
    this.#goOn();
  }

  destroy(): void {
    if (this.#over) return;
    this.#over = true;
    this.#stream.destroy();
    const error = new Error('the connection ended in the middle of a snapshot');
    this.#installing?.inflow?.fail(error);
    this.#installing?.assembly?.fail(error);
  }

  /**
   * Ends a transfer from the leader of an earlier term. That leader may hang without closing its
   * connection, and the next leader's transfer can reuse the pages only after this one has ended.
   */
  abortSnapshotBefore(term: Term): void {
    if (this.#storing || (this.#installing?.header.term ?? term) >= term) return;
    this.#end(new Error('its snapshot is from an earlier term'));
  }

  /** How many bytes have arrived of a message that is not complete. */
  get unfinishedBytes(): number {
    return this.#framer.bufferedBytes;
  }

  /** Ends the connection and reports `error`. */
  fail(error: Error): void {
    this.#end(error);
  }

  #received(chunk: Buffer): void {
    this.#framer.push(chunk);
    // On a slow link a single message of a snapshot can take longer than an election timeout.
    this.#arriving(this.#installing);
    this.#goOn();
    if (this.#framer.bufferedBytes > 0) this.#deps.events.messageArriving(this.sender.id);
    if (this.#framer.bufferedBytes > LONG_BYTES) this.#deps.gathering();
  }

  /** Handles the messages that have arrived, unless they must wait. Then reads on, or pauses the stream. */
  #goOn(): void {
    while (this.#mayHandle()) {
      const item = this.#nextItem();
      if (item === undefined) break;
      this.#handle(item);
    }
    if (this.#over) return;
    if (this.#mayHandle()) this.#stream.resume();
    else this.#stream.pause();
  }

  /** The next message or piece of a snapshot. Undefined when more bytes are needed, or when the bytes are not a message. */
  #nextItem(): PeerItem | undefined {
    try {
      return this.#framer.next();
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#end(error);
      return undefined;
    }
  }

  #mayHandle(): boolean {
    if (this.#over || this.#paused || this.#storing) return false;
    const queuedBytes = this.#installing?.inflow?.queuedBytes ?? 0;
    return queuedBytes < this.#deps.limits.snapshotQueuedBytes;
  }

  #handle(item: PeerItem): void {
    switch (item.kind) {
      case 'installSnapshot': {
        const inflow = new SnapshotInflow(() => this.#goOn());
        const assembly = this.#installing?.assembly;
        if (assembly === undefined) this.#startSnapshot({ header: item, inflow }, inflow);
        else {
          this.#installing = { header: item, assembly, inflow };
          assembly.receiveWhole(inflow);
        }
        return;
      }
      case 'offerSnapshot':
        this.#startAssembly(item);
        return;
      case 'snapshotChunk':
        this.#takeChunk(item);
        return;
      case 'pageHashes':
      case 'pageContents':
      case 'endSnapshot':
        this.#takePages(item);
        return;
      case 'lackingPages':
        this.#deps.events.lacksPages(this.sender, item);
        return;
      default:
        this.#deps.events.received(this.sender, item);
    }
  }

  #takeChunk({ bytes, last }: SnapshotChunk): void {
    const installing = this.#installing;
    const inflow = installing?.inflow;
    assert(inflow !== undefined, 'the framer returns snapshot bytes only after their header');
    this.#arriving(installing);
    if (bytes.length > 0) inflow.push(bytes);
    if (!last) return;
    this.#storing = true;
    inflow.end();
  }

  #takePages(message: PageHashes | PageContents | EndSnapshot): void {
    const assembly = this.#installing?.assembly;
    if (assembly === undefined) {
      this.#end(new Error(`${message.kind} without a snapshot`));
      return;
    }
    this.#arriving(this.#installing);
    assembly.receive(message);
    if (message.kind === 'endSnapshot') this.#storing = true;
  }

  /**
   * Tells the leader regularly that this server is busy with its snapshot, which may take minutes
   * to arrive and to be stored. Otherwise the leader could lose its quorum, or close the link.
   * Keepalives pause when the bytes stop coming, so that a leader which cannot send steps down.
   */
  #sendKeepalives(assembly: SnapshotAssembly, term: Term): void {
    if (this.#over || this.#installing?.assembly !== assembly) return;
    const { answer, clock, limits } = this.#deps;
    const isStalled = this.#mayHandle() && clock.now() - this.#arrivingAt > limits.writeTimeoutMs;
    if (!isStalled) {
      const offer = keepaliveOffer;
      answer(this.sender, { kind: 'lackingPages', term, offer, chunk: 0, lacking: 0n });
    }
    clock.after(limits.keepaliveMs, () => this.#sendKeepalives(assembly, term));
  }

  #startAssembly(offer: OfferSnapshot): void {
    const { answer, ownPages } = this.#deps;
    const assembly = new SnapshotAssembly(offer, (found) => answer(this.sender, found), ownPages);
    this.#startSnapshot({ header: offer, assembly }, (own) => assembly.content(own));
    this.#sendKeepalives(assembly, offer.term);
  }

  #startSnapshot(installing: Installing, content: ArrivingContent): void {
    const { header } = installing;
    const { snapshotBytes } = this.#deps.limits;
    if (this.#installing !== undefined) {
      this.#end(new Error('a snapshot in the middle of another one'));
      return;
    }
    if (header.dataSize > snapshotBytes) {
      this.#end(new Error(`a snapshot of ${header.dataSize} bytes, more than ${snapshotBytes}`));
      return;
    }
    this.#installing = installing;
    this.#arrivingAt = Number.NEGATIVE_INFINITY;
    this.#arriving(installing);
    const meta = {
      index: header.lastIndex,
      term: header.lastTerm,
      configuration: header.configuration,
      configurationIndex: header.configurationIndex,
    };
    this.#deps.store.receiveSnapshot(meta, content).then(
      (snapshot) => {
        if (this.#over) return snapshot.data.release();
        this.#installing = undefined;
        this.#storing = false;
        const message = { kind: 'installSnapshot', term: header.term, snapshot } as const;
        this.#deps.events.received(this.sender, message);
        this.#goOn();
      },
      (error) => this.#end(error as Error),
    );
  }

  #arriving(installing: Installing | undefined): void {
    if (installing === undefined) return;
    const now = this.#deps.clock.now();
    if (now - this.#arrivingAt < ARRIVING_INTERVAL_MS) return;
    this.#arrivingAt = now;
    this.#deps.events.snapshotArriving(this.sender, installing.header.term);
  }

  #end(error: Error | undefined): void {
    if (this.#over) return;
    this.destroy();
    this.#ended(error);
  }
}

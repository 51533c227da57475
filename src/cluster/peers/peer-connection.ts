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
import { SnapshotInflow } from './snapshot-inflow.ts';

/** The dependencies shared by all inbound peer connections. */
export interface ConnectionDependencies {
  readonly limits: PeerLimits;
  readonly clock: Clock;
  readonly store: Pick<RaftStore, 'receiveSnapshot'>;
  readonly events: Omit<TransportEvents, 'unreachable' | 'disconnected' | 'snapshotKeepalive'> & {
    /**
     * Called when the peer reports which pages it is missing from the snapshot that this server is
     * sending.
     */
    lacksPages(from: Sender, response: LackingPages): void;
    remembers(from: Sender, memory: string): void;
  };
  /** Reports to a peer which snapshot pages this server is missing. */
  readonly respond: (to: Sender, response: LackingPages) => void;
  readonly ownPages: OwnPagesUse;
  /**
   * Called repeatedly while a large message arrives, since it is buffered in memory until complete.
   */
  readonly onLargeMessage: () => void;
}

/**
 * An incoming snapshot, received either in full through `inflow` or page by page through
 * `assembly`.
 */
interface Installing {
  readonly header: Omit<InstallSnapshotHeader, 'kind'>;
  readonly inflow?: SnapshotInflow;
  readonly assembly?: SnapshotAssembly;
}

/** `onLargeMessage` is called once more than this much of a message has been buffered. */
const longBytes = 1024 * 1024;
/** The minimum interval between notifications to Raft that a snapshot is still arriving. */
const arrivingIntervalMs = 50;

/**
 * An inbound connection from a peer, whose messages are passed to Raft in order. It is
 * receive-only: responses go out through the `PeerLink` to that peer. Malformed input closes the
 * connection.
 */
export class PeerConnection {
  readonly sender: Sender;
  readonly #stream: Readable;
  readonly #deps: ConnectionDependencies;
  readonly #ended: (error: Error | undefined) => void;
  readonly #framer = new PeerFramer();
  #over = false;
  /** Set while this server has stopped reading from all peers. See `pause`. */
  #paused = false;
  #installing: Installing | undefined;
  /**
   * Set while a fully received snapshot is being written to disk. Later messages wait until the
   * write has finished.
   */
  #storing = false;
  #arrivingAt = Number.NEGATIVE_INFINITY;

  /**
   * @param ended called once when the connection closes, with an error if there is one to log. Not
   * called after `destroy`.
   */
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

  /**
   * Starts reading.
   * @param leftover bytes already received after CONNECT
   */
  start(leftover: Buffer, paused: boolean): void {
    this.#paused = paused;
    this.#stream.on('data', (chunk: Buffer) => this.#received(chunk));
    this.#stream.on('error', () => this.#end(undefined));
    this.#stream.on('close', () => this.#end(undefined));
    this.#stream.on('end', () => this.#end(undefined));
    if (leftover.length > 0) this.#framer.push(leftover);
    this.#processBuffered();
  }

  pause(): void {
    this.#paused = true;
    this.#stream.pause();
  }

  resume(): void {
    this.#paused = false;
    this.#processBuffered();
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
   * Aborts an incoming snapshot if its sender was the leader of a term before `term`. The former
   * leader may hang without closing its connection. The transfer must end, because only then can
   * the pages received so far be reused for the new leader's snapshot.
   */
  abortSnapshotBefore(term: Term): void {
    if (this.#storing || (this.#installing?.header.term ?? term) >= term) return;
    this.#end(new Error('its snapshot is from an earlier term'));
  }

  /** The number of bytes buffered for an incomplete message. */
  get unfinishedBytes(): number {
    return this.#framer.bufferedBytes;
  }

  /** Closes the connection and reports `error`. */
  fail(error: Error): void {
    this.#end(error);
  }

  #received(chunk: Buffer): void {
    this.#framer.push(chunk);
    // Tell Raft after every read from the socket that data is still arriving. On a slow link, even
    // a single snapshot message can take longer than an election timeout, and the leader would
    // appear to be dead.
    this.#arriving(this.#installing);
    this.#processBuffered();
    if (this.#framer.bufferedBytes > 0) this.#deps.events.messageArriving(this.sender.id);
    if (this.#framer.bufferedBytes > longBytes) this.#deps.onLargeMessage();
  }

  /**
   * Processes buffered messages until none are left or backpressure applies, and then resumes or
   * pauses the stream accordingly.
   */
  #processBuffered(): void {
    while (this.#mayHandle()) {
      const item = this.#nextItem();
      if (item === undefined) break;
      this.#handle(item);
    }
    if (this.#over) return;
    if (this.#mayHandle()) this.#stream.resume();
    else this.#stream.pause();
  }

  /**
   * Returns the next message or snapshot chunk, or undefined if more bytes are needed or the input
   * is malformed.
   */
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
        const inflow = new SnapshotInflow(() => this.#processBuffered());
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
      case 'memory':
        this.#deps.events.remembers(this.sender, item.memory);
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
   * Periodically tells the leader that this server is still working on the leader's snapshot, which
   * can take minutes to receive and store. Without these keepalives, the leader would take this
   * server for dead, and could step down for lack of a quorum or close the connection. They are
   * suspended while this server is waiting for data that does not arrive, so that a leader that is
   * unable to send does step down.
   */
  #sendKeepalives(assembly: SnapshotAssembly, term: Term): void {
    if (this.#over || this.#installing?.assembly !== assembly) return;
    const { respond, clock, limits } = this.#deps;
    const isStalled = this.#mayHandle() && clock.now() - this.#arrivingAt > limits.writeTimeoutMs;
    if (!isStalled) {
      const offer = keepaliveOffer;
      respond(this.sender, { kind: 'lackingPages', term, offer, chunk: 0, lacking: 0n });
    }
    clock.after(limits.keepaliveMs, () => this.#sendKeepalives(assembly, term));
  }

  #startAssembly(offer: OfferSnapshot): void {
    const { respond, ownPages } = this.#deps;
    const assembly = new SnapshotAssembly(offer, (found) => respond(this.sender, found), ownPages);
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
        this.#processBuffered();
      },
      (error) => this.#end(error as Error),
    );
  }

  #arriving(installing: Installing | undefined): void {
    if (installing === undefined) return;
    const now = this.#deps.clock.now();
    if (now - this.#arrivingAt < arrivingIntervalMs) return;
    this.#arrivingAt = now;
    this.#deps.events.snapshotArriving(this.sender, installing.header.term);
  }

  #end(error: Error | undefined): void {
    if (this.#over) return;
    this.destroy();
    this.#ended(error);
  }
}

import { assert } from '../../base/assert.ts';
import { backoffMs } from '../../base/backoff.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant, ServerId, Term } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Random } from '../../base/random.ts';
import { encodePeerMessage } from '../../protocol/peer-codec.ts';
import type { WirePeerMessage } from '../../protocol/peer-messages.ts';
import type { InstallSnapshotHeader, LackingPages } from '../../protocol/snapshot-messages.ts';
import type { SnapshotData } from '../../raft/types.ts';
import { SnapshotOffer } from '../catch-up/snapshot-offer.ts';
import type { Dial } from './peer-dial.ts';
import type { PeerLimits } from './peer-limits.ts';
import { PeerOutlet } from './peer-outlet.ts';
import { PeerQueue } from './peer-queue.ts';

/** The dependencies shared by all outbound links. */
export interface LinkDependencies {
  /** Returns the handshake that starts every link. See `introduction` in peer-dial.ts. */
  readonly introduction: (to: ServerId) => Buffer;
  readonly limits: PeerLimits;
  readonly clock: Clock;
  readonly random: Random;
  readonly dial: Dial;
  readonly logger: Logger;
  /** Called when messages to this peer may have been lost. */
  readonly unreachable: (peer: ServerId) => void;
}

/**
 * An `idle` link has no connection, and opens one for the next message. A `waiting` link is backing
 * off after a failed connection attempt.
 */
export type LinkState = 'idle' | 'connecting' | 'open' | 'waiting' | 'closed';

/**
 * An outbound connection to one peer. It connects on the first message, and reconnects if the
 * connection breaks. It is send-only: responses arrive on the connection that the peer opens.
 */
export class PeerLink {
  readonly #id: ServerId;
  readonly #deps: LinkDependencies;
  readonly #logger: Logger;
  readonly #queue: PeerQueue;
  #address: string;
  #state: LinkState = 'idle';
  #outlet: PeerOutlet | undefined;
  #timer: Timer | undefined;
  #failures = 0;
  #lastError: Error | undefined;
  #scheduled = false;
  #openedAt = 0 as Instant;
  #hurriedAt: number | undefined;
  #askedAt: number | undefined;
  #streaming: { readonly term: Term; offer?: SnapshotOffer } | undefined;
  #whenDecided: ((outlet: PeerOutlet | undefined) => void)[] = [];

  constructor(id: ServerId, address: string, deps: LinkDependencies) {
    this.#id = id;
    this.#address = address;
    this.#deps = deps;
    this.#queue = new PeerQueue(deps.limits);
    this.#logger = deps.logger.child({ peer: id });
  }

  get state(): LinkState {
    return this.#state;
  }

  get address(): string {
    return this.#address;
  }

  get queuedBytes(): number {
    return this.#queue.bytes;
  }

  /** Whether the last attempt to connect has failed, and the link is still trying. */
  get isFailing(): boolean {
    return this.#state === 'waiting' || (this.#state === 'connecting' && this.#failures > 0);
  }

  get lastError(): Error | undefined {
    return this.#lastError;
  }

  /**
   * Sends a message at the end of the current event loop turn. Messages that would be stale before
   * they could be sent are dropped.
   */
  send(message: WirePeerMessage): void {
    if (this.#state === 'closed') return;
    if (this.#streaming !== undefined && 'term' in message && message.term > this.#streaming.term) {
      // The response to a pre-vote echoes the proposed term, which nobody has entered. A follower
      // that times out during a slow transfer must not make the leader start over.
      if (!(message.kind === 'requestVoteResult' && message.preVote)) this.abandonSnapshot();
    }
    if (!this.#queue.push(message, this.#outlet?.writing === true)) {
      this.#deps.unreachable(this.#id);
      return;
    }
    if (message.kind === 'appendEntries' || message.kind === 'requestVote') {
      this.#askedAt ??= this.#deps.clock.now();
    }
    if (this.#state === 'idle') this.#connect();
    else this.#flushSoon();
  }

  /** Makes one attempt to connect, unless the link is in use. */
  open(): void {
    if (this.#state === 'idle') this.#connect();
  }

  /** Sends the queued messages now, unless a write or snapshot is in progress. */
  flush(): void {
    const outlet = this.#outlet;
    if (this.#state !== 'open' || outlet === undefined || this.#streaming !== undefined) return;
    if (outlet.writing) return;
    const batch = this.#queue.take(this.#deps.limits.writeBytes);
    if (batch.length > 0) outlet.write(batch, () => this.flush());
  }

  /**
   * Sends a snapshot, and resolves to whether all of it was written. Other messages are held back
   * in the meantime, keeping only the latest of each kind. Resolves to false immediately if another
   * snapshot is in progress.
   * @param comparesPages whether the peer can report which pages it is missing, in which case only
   * those are sent
   */
  async sendSnapshot(
    header: InstallSnapshotHeader,
    data: SnapshotData,
    comparesPages = false,
  ): Promise<boolean> {
    if (this.#streaming !== undefined || this.#state === 'closed') return false;
    const streaming = { term: header.term };
    this.#streaming = streaming;
    this.#queue.keepNewest();
    this.#queue.holding = true;
    const outlet = await this.#opened();
    const whole =
      outlet !== undefined &&
      (await this.#sendAll(outlet, () =>
        comparesPages ? this.#offer(outlet, header, data) : this.#stream(outlet, header, data),
      ));
    this.#streaming = undefined;
    this.#queue.holding = this.#state === 'waiting';
    const { restoreTimeoutMs, silenceTimeoutMs } = this.#deps.limits;
    if (whole) this.#askedAt = this.#deps.clock.now() + restoreTimeoutMs - silenceTimeoutMs;
    this.flush();
    return whole;
  }

  /**
   * Aborts the snapshot transfer in progress, if any. The protocol has no message for this, so the
   * connection is closed.
   */
  abandonSnapshot(): void {
    if (this.#streaming === undefined) return;
    if (this.#state === 'open') this.#outlet?.fail(new Error('the snapshot is no longer needed'));
    else this.#decide(undefined);
  }

  /** Handles the peer's report of which snapshot pages it is missing. */
  lacksPages(response: LackingPages): void {
    this.#streaming?.offer?.responded(response);
  }

  /** Switches the link to a new address. */
  moveTo(address: string): void {
    if (address === this.#address) return;
    this.#address = address;
    this.#failures = 0;
    if (this.#outlet !== undefined) this.#lost(this.#outlet, new Error('the address has changed'));
    if (this.#state === 'waiting') this.#connect();
  }

  /** Records that a message has arrived from this peer, which shows that it is alive. */
  heard(): void {
    this.#askedAt = undefined;
  }

  /**
   * Reopens this outbound link. Call it when the peer has opened a new connection to this server,
   * which suggests that the peer has lost its end of the outbound link too, leaving the link
   * half-open.
   */
  reconnectIfStale(): void {
    const age = this.#deps.clock.now() - this.#openedAt;
    if (this.#state !== 'open' || this.#streaming !== undefined) return;
    // Keep a link that was opened recently. Otherwise, the two servers would trigger each other's
    // reconnects forever.
    if (age < 3 * this.#deps.limits.stableAfterMs || this.#outlet === undefined) return;
    this.#lost(this.#outlet, new Error('the peer has connected again'));
  }

  /**
   * Cuts the reconnect backoff short, because the peer has connected to this server and is
   * evidently back. This is rate-limited, so that two servers whose links break immediately do not
   * drive each other into a reconnect loop.
   */
  skipBackoff(): void {
    const { clock, limits } = this.#deps;
    const isTooSoon =
      clock.now() - (this.#hurriedAt ?? -limits.stableAfterMs) < limits.stableAfterMs;
    if (this.#state !== 'waiting' || isTooSoon) return;
    this.#hurriedAt = clock.now();
    // Reset the backoff, since the peer may connect shortly before it starts listening.
    this.#failures = 0;
    this.#timer?.cancel();
    this.#retry();
  }

  close(): void {
    this.#state = 'closed';
    this.#timer?.cancel();
    this.#queue.clear();
    const outlet = this.#outlet;
    this.#outlet = undefined;
    outlet?.destroy();
    this.#streaming?.offer?.fail(new Error('the link was closed'));
    this.#decide(undefined);
  }

  #connect(): void {
    const { dial, limits, clock } = this.#deps;
    this.#state = 'connecting';
    this.#queue.holding = this.#streaming !== undefined;
    this.#timer?.cancel();
    let outlet: PeerOutlet;
    try {
      outlet = new PeerOutlet(dial(this.#address), limits, clock, {
        opened: () => this.#open(outlet),
        failed: (error) => this.#lost(outlet, error),
        silentSince: () => (this.#streaming === undefined ? this.#askedAt : undefined),
      });
    } catch (error) {
      this.#retryLater(error as Error);
      return;
    }
    this.#outlet = outlet;
    this.#timer = clock.after(limits.connectTimeoutMs, () => {
      outlet.timeOut(new Error(`no connection within ${limits.connectTimeoutMs} ms`));
    });
  }

  #open(outlet: PeerOutlet): void {
    if (outlet !== this.#outlet) return;
    this.#timer?.cancel();
    this.#state = 'open';
    this.#openedAt = this.#deps.clock.now();
    if (this.#askedAt !== undefined) this.#askedAt = this.#openedAt;
    this.#logger.debug({ address: this.#address }, 'connected to peer');
    const { introduction, limits } = this.#deps;
    const first = this.#streaming === undefined ? this.#queue.take(limits.writeBytes) : [];
    outlet.write([introduction(this.#id), ...first], () => this.flush());
    this.#decide(outlet);
  }

  /**
   * Handles a connection that broke or failed to open. Reconnects immediately if the link was
   * stable, and after a backoff otherwise.
   */
  #lost(outlet: PeerOutlet, error: Error): void {
    if (outlet !== this.#outlet) return;
    const { clock, limits } = this.#deps;
    const wasOpen = this.#state === 'open';
    const wasStable = wasOpen && clock.now() - this.#openedAt >= limits.stableAfterMs;
    this.#timer?.cancel();
    this.#outlet = undefined;
    this.#askedAt = undefined;
    outlet.destroy();
    this.#streaming?.offer?.fail(error);
    if (wasOpen)
      this.#logger.info({ address: this.#address, reason: error.message }, 'link to peer broke');
    if (!wasStable) {
      this.#retryLater(error);
      return;
    }
    this.#lastError = error;
    this.#failures = 0;
    this.#queue.keepNewest();
    this.#connect();
    this.#deps.unreachable(this.#id);
  }

  #retryLater(error: Error): void {
    const { clock, limits, random } = this.#deps;
    this.#state = 'waiting';
    this.#lastError = error;
    // Keep the latest queued messages through the first few connection retries, because the peer
    // may be about to start listening. This matters when servers start together and ask each other
    // who the leader is. After more failures, the messages are too old to be useful, so drop them.
    if (this.#failures < limits.retriesWithMessages) this.#queue.keepNewest();
    else this.#queue.clear();
    this.#queue.holding = true;
    const longest = backoffMs(
      { firstMs: limits.firstRetryMs, maxMs: limits.maxRetryMs },
      this.#failures++,
    );
    const delayMs = random.int(Math.ceil(longest / 2), longest);
    this.#logger.debug(
      { address: this.#address, delayMs, reason: error.message },
      'cannot reach peer',
    );
    this.#timer?.cancel();
    this.#timer = clock.after(delayMs, () => this.#retry());
    this.#decide(undefined);
    this.#deps.unreachable(this.#id);
  }

  /**
   * Reconnects only if messages are queued, so that this server does not dial a removed member
   * forever.
   */
  #retry(): void {
    this.#state = 'idle';
    this.#queue.holding = this.#streaming !== undefined;
    if (this.#queue.length > 0 || this.#whenDecided.length > 0) this.#connect();
  }

  /** Coalesces all messages of one event loop turn into a single write. */
  #flushSoon(): void {
    if (this.#scheduled || this.#state !== 'open') return;
    this.#scheduled = true;
    this.#deps.clock.nextTurn(() => {
      this.#scheduled = false;
      this.flush();
    });
  }

  /**
   * Resolves to the open connection, or to undefined if the current or next connection attempt
   * fails.
   */
  #opened(): Promise<PeerOutlet | undefined> {
    if (this.#state === 'open') return Promise.resolve(this.#outlet);
    return new Promise((resolve) => {
      this.#whenDecided.push(resolve);
      if (this.#state === 'idle') this.#connect();
    });
  }

  /** Resolves the pending `#opened` calls with the outcome of a connection attempt. */
  #decide(outlet: PeerOutlet | undefined): void {
    for (const resolve of this.#whenDecided.splice(0)) resolve(outlet);
  }

  async #sendAll(outlet: PeerOutlet, send: () => Promise<void>): Promise<boolean> {
    try {
      await send();
      return true;
    } catch (error) {
      // The peer is still waiting for the rest of the snapshot, and closing the connection is the
      // only way to abort it.
      this.#lost(outlet, error as Error);
      return false;
    }
  }

  /** Sends the full snapshot. */
  async #stream(
    outlet: PeerOutlet,
    header: InstallSnapshotHeader,
    data: SnapshotData,
  ): Promise<void> {
    await outlet.writeWhole(Buffer.concat(encodePeerMessage(header)));
    let sent = 0;
    for await (const chunk of data.chunks()) {
      sent += chunk.length;
      assert(sent <= header.dataSize, 'a snapshot is longer than its declared size');
      await outlet.writeWhole(chunk);
    }
    assert(sent === header.dataSize, 'a snapshot is shorter than its declared size');
  }

  /** Sends only the snapshot pages that the peer is missing. */
  async #offer(
    outlet: PeerOutlet,
    header: InstallSnapshotHeader,
    data: SnapshotData,
  ): Promise<void> {
    const { clock, limits, random } = this.#deps;
    let sentBytes = 0;
    const offer = new SnapshotOffer({
      header,
      data,
      clock,
      offer: random.int(1, 2 ** 31),
      responseTimeoutMs: limits.writeTimeoutMs,
      write: (message) => {
        const bytes = Buffer.concat(encodePeerMessage(message));
        sentBytes += bytes.length;
        return outlet.writeWhole(bytes);
      },
    });
    if (this.#streaming !== undefined) this.#streaming.offer = offer;
    if (!(await offer.send())) return this.#stream(outlet, header, data);
    const { dataSize: sizeBytes, lastIndex: index } = header;
    this.#logger.info({ index, sizeBytes, sentBytes }, 'sent the pages that the peer lacked');
  }
}

import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import type { Logger } from '../../../../base/logger.ts';
import { SerialQueue } from '../../../../base/serial-queue.ts';
import { type Text, writeText } from '../../../../formats/long-text.ts';
import type { ClientMemory } from '../../../../gateway/sessions/client-memory.ts';
import { uploadBytes } from '../../../../gateway/sessions/upload-queue.ts';
import { stepWork, yieldIfSliceExpired } from '../../../../runtime/slices/time-slice.ts';
import { HeldMemory } from '../../held-memory.ts';
import { HttpError } from '../../http-error.ts';
import type { Spool } from '../../spool.ts';
import { startTogether } from '../../together.ts';
import type { Upgraded } from '../../upgrade.ts';
import { Pings } from './pings.ts';

/** The WebSocket close codes. */
export const closeCode = {
  goingAway: 1001,
  protocol: 1002,
  binary: 1003,
  policy: 1008,
  tooLarge: 1009,
  bug: 1011,
  later: 1013,
} as const;

/** Reading is paused while this many messages are awaiting a response. */
const maxPending = 1024;
/** The memory overhead of a pending message, excluding its bytes. */
const messageBytes = 1024;
/** A client must log in within `ms` of connecting, and may send at most `bytes` until then. */
const loginLimits = { ms: 20_000, bytes: 128 * 1024 } as const;
/**
 * The ping interval. It is well under a minute, because proxies close connections that are idle for
 * that long.
 */
const pingMs = 25_000;
/** A client that is silent for this long after a response is not amid a series of requests. */
const pauseMs = 20;
/** How long a stopping server waits for the client to confirm the close frame. */
const closingMs = 500;
/** The size of a client frame's header, including its mask. */
const frameHeadBytes = 6;
const maxReasonBytes = 123;

/** The protocol layer that interprets the messages. */
export interface MessageUser {
  readonly isAdmitted: boolean;
  /** Whether other writers may be waiting for one of this client's next messages. */
  readonly idlesWithLock: boolean;
  readonly inTransaction: boolean;
  /**
   * Handles a message. The next message is read as soon as the returned promise resolves, without
   * waiting for the response.
   * @param memory freed once the response has been sent
   * @throws HttpError to close the connection
   */
  read(message: Buffer, memory: HeldMemory): Promise<{ readonly response: Promise<Text> | Text }>;
  /** Called every second. */
  tick(): void;
  /** Called when no more messages will be read, while earlier ones may await their responses. */
  inputEnded(): void;
  /** Called when no more responses can be sent. */
  closed(): void;
}

export interface MessageSocketDependencies {
  readonly webSocket: WebSocket;
  readonly socket: Socket;
  readonly memory: ClientMemory;
  readonly spool: Spool;
  readonly logger: Logger;
}

/**
 * A WebSocket on which each message gets exactly one response. It enforces the memory limits, and
 * applies backpressure to a client that doesn't read.
 */
export class MessageSocket implements Upgraded {
  readonly #deps: MessageSocketDependencies;
  readonly #user: MessageUser;
  /** Accounts for the partial message that the WebSocket library is buffering. */
  readonly #arriving: HeldMemory;
  readonly #openedAt = performance.now();
  readonly #pings: Pings;
  #pingedAt = this.#openedAt;
  #receivedBytes = 0;
  #pending = 0;
  #reading: Promise<void> = Promise.resolve();
  /** Serializes sends, so that the frames of two responses are never interleaved. */
  readonly #sends = new SerialQueue();
  #isOpen = true;
  /** The time of the last response or the close frame. */
  #sentAt = this.#openedAt;
  /** Set once new messages are ignored: the close frame that follows the last response. */
  #farewell: [code: number, reason: string] | undefined;

  constructor(deps: MessageSocketDependencies, userOf: (socket: MessageSocket) => MessageUser) {
    this.#deps = deps;
    this.#arriving = this.newMemory();
    this.#pings = new Pings(deps.webSocket);
    this.#user = userOf(this);
    const { socket, webSocket } = deps;
    socket.prependListener('data', ({ length }: Buffer) => this.#count(length));
    socket.on('drain', () => this.#applyBackpressure());
    webSocket.on('message', (message: Buffer, isBinary) => this.#receive(message, isBinary));
    for (const control of ['ping', 'pong']) {
      webSocket.on(control, ({ length }: Buffer) => {
        this.#arriving.free(frameHeadBytes + length);
        this.#applyBackpressure();
      });
    }
    // On an error, the library closes the connection and sends the reason to the client.
    webSocket.on('error', () => this.#end());
    // The client may reconnect as soon as its close frame has been answered.
    socket.once('finish', () => this.#end());
    webSocket.on('close', () => {
      this.#end();
      this.#arriving.close();
    });
  }

  get isAdmitted(): boolean {
    return this.#isOpen && this.#user.isAdmitted;
  }

  get isBusy(): boolean {
    return this.#isOpen || performance.now() - this.#sentAt < closingMs;
  }

  /** Creates a memory account for this client. If it is evicted, the connection is terminated. */
  newMemory(): HeldMemory {
    const memory = new HeldMemory(this.#deps.memory, 0, this.#deps.spool);
    memory.onEviction = () => this.#deps.webSocket.terminate();
    return memory;
  }

  tick(): void {
    if (!this.#isOpen) return;
    const now = performance.now();
    if (!this.#user.isAdmitted && now - this.#openedAt > loginLimits.ms) {
      this.close(closeCode.policy, 'the client has not sent hello');
    } else if (now - this.#pingedAt > pingMs) {
      this.#pingedAt = now;
      void this.#pings.roundTrip();
    }
    this.#user.tick();
  }

  finish(isOverdue: boolean): void {
    // Drivers reconnect between calls, but fail a call that crosses the close frame.
    const isSilent = this.#pending === 0 && performance.now() - this.#sentAt > pauseMs;
    if (isOverdue || (isSilent && !this.#user.inTransaction))
      this.closeAfterResponses(closeCode.goingAway, 'the server is stopping');
  }

  /**
   * Answers the messages that have arrived, ignores later ones, and closes. A request that gets no
   * response has therefore not run.
   */
  closeAfterResponses(code: number, reason: string): void {
    if (this.#farewell !== undefined) return;
    this.#farewell = [code, reason];
    void this.#reading.then(() => this.#user.inputEnded());
    this.#applyBackpressure();
  }

  /**
   * Resolves when all messages that the client sends without waiting for a response have been read.
   * Its pong cannot overtake them.
   */
  async catchUp(): Promise<void> {
    await this.#pings.roundTrip();
    await this.#reading;
  }

  /** Resolves when the text has been sent, or can no longer be sent. */
  send(text: Text): Promise<void> {
    return this.#sends.run(() => this.#sendFrames(text));
  }

  close(code: number, reason: string): void {
    if (!this.#isOpen) return;
    this.#end();
    const { webSocket } = this.#deps;
    webSocket.close(code, reason.replace(/[^ -~]/g, '?').slice(0, maxReasonBytes));
    webSocket.resume();
  }

  /** Closes the connection after an error that cannot be attributed to a request. */
  fail(error: unknown): void {
    if (error instanceof HttpError) {
      const { later, policy, tooLarge } = closeCode;
      const codes: Record<number, number> = { 401: policy, 413: tooLarge, 503: later };
      this.close(codes[error.status] ?? closeCode.protocol, error.message);
      return;
    }
    this.#deps.logger.error({ err: error }, 'a request over a WebSocket failed');
    this.close(closeCode.bug, 'see the log of the server');
  }

  #count(bytes: number): void {
    this.#receivedBytes += bytes;
    try {
      this.#arriving.take(bytes);
      if (this.#arriving.memory.heldBytes >= uploadBytes && this.isAdmitted) this.#awaitTurn(bytes);
      const isChecked = this.#user.isAdmitted || (this.#isOpen && this.#pending > 0);
      if (isChecked || this.#receivedBytes <= loginLimits.bytes) return;
    } catch (error) {
      this.fail(error);
    }
    this.#deps.webSocket.terminate();
  }

  #awaitTurn(receivedBytes: number): void {
    const arriving = this.#arriving;
    if (arriving.upload !== undefined) arriving.upload.received(receivedBytes);
    else arriving.queueUpload(undefined, false, () => this.#applyBackpressure());
    this.#applyBackpressure();
  }

  #receive(message: Buffer, isBinary: boolean): void {
    this.#arriving.free();
    if (isBinary) this.close(closeCode.binary, 'this protocol supports only text messages');
    if (!this.#isOpen || this.#farewell !== undefined) return;
    const memory = this.newMemory();
    try {
      memory.take(messageBytes + message.length);
    } catch (error) {
      this.fail(error);
      return;
    }
    memory.upload = this.#arriving.upload;
    memory.upload?.arrived(message.length);
    this.#arriving.upload = undefined;
    // Delay this message so that it is processed in a batch with other clients' requests (see
    // `startTogether`). If earlier messages are pending, it simply follows them instead.
    if (this.#pending === 0) this.#reading = new Promise(startTogether);
    this.#pending++;
    this.#applyBackpressure();
    const read = this.#reading
      .then(() => yieldIfSliceExpired(stepWork + message.length))
      .then(() => (this.#isOpen ? this.#user.read(message, memory) : { response: '' }));
    this.#reading = read.then(
      () => this.#applyBackpressure(),
      (error) => this.fail(error),
    );
    void read
      .then(async ({ response }) => {
        const text = await response;
        memory.upload?.end();
        await this.send(text);
      })
      .catch((error) => this.#isOpen && this.fail(error))
      .finally(() => {
        memory.close();
        this.#pending--;
        this.#sentAt = performance.now();
        this.#applyBackpressure();
      });
  }

  async #sendFrames(text: Text): Promise<void> {
    if (typeof text === 'string') return this.#sendFrame(text, true);
    await writeText({ write: (piece) => this.#sendFrame(piece, false) }, text);
    await this.#sendFrame('', true);
  }

  async #sendFrame(piece: string, fin: boolean): Promise<void> {
    if (!this.#isOpen) return;
    await new Promise((resolve) => this.#deps.webSocket.send(piece, { fin }, resolve));
    await yieldIfSliceExpired(piece.length);
  }

  #applyBackpressure(): void {
    if (this.#farewell !== undefined && this.#pending === 0) this.close(...this.#farewell);
    if (!this.#isOpen) return;
    const { socket, webSocket } = this.#deps;
    const isFull = this.#pending >= (this.#user.isAdmitted ? maxPending : 1);
    // All streams share the socket, so a COMMIT may be stuck behind the message that is waiting.
    const awaitsTurn = this.#arriving.upload?.isWaiting === true && !this.#user.idlesWithLock;
    if (isFull || awaitsTurn || socket.writableNeedDrain) webSocket.pause();
    else if (webSocket.isPaused) webSocket.resume();
  }

  #end(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#sentAt = performance.now();
    this.#user.closed();
  }
}

import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import type { Logger } from '../../../../base/logger.ts';
import { type Text, writeText } from '../../../../formats/long-text.ts';
import type { ClientMemory } from '../../../../gateway/sessions/client-memory.ts';
import { giveWay, STEP_WORK } from '../../../../runtime/slices/time-slice.ts';
import { HeldMemory } from '../../held-memory.ts';
import { HttpError } from '../../http-error.ts';
import { startTogether } from '../../together.ts';
import type { Upgraded } from '../../upgrade.ts';

/** Why a WebSocket is closed. */
export const closeCode = {
  goingAway: 1001,
  protocol: 1002,
  binary: 1003,
  policy: 1008,
  tooLarge: 1009,
  bug: 1011,
  later: 1013,
} as const;

/** The socket is not read while this many messages have no answer. */
const MAX_PENDING = 1024;
/** The memory of a message without an answer, beside its bytes. */
const MESSAGE_BYTES = 1024;
/** A client has this time, and this many bytes, to log in. */
const LOGIN = { ms: 20_000, bytes: 128 * 1024 } as const;
/** Proxies close connections that are silent for a minute. */
const PING_MS = 25_000;
/** The head of a frame from a client, with its mask. */
const FRAME_HEAD_BYTES = 6;
const MAX_REASON_BYTES = 123;

/** Gives meaning to the messages. */
export interface MessageUser {
  readonly isAdmitted: boolean;
  /**
   * Reads a message. The next one is read when this promise is resolved, and does not wait for the answer.
   * @param memory is freed when the answer is sent
   * @throws HttpError closes the connection
   */
  read(message: Buffer, memory: HeldMemory): Promise<{ readonly answer: Promise<Text> | Text }>;
  /** Called every second. */
  tick(): void;
  /** No answer can be sent any more. */
  closed(): void;
}

/** The arguments of the constructor of `MessageSocket`. */
export interface MessageSocketDependencies {
  readonly webSocket: WebSocket;
  readonly socket: Socket;
  readonly memory: ClientMemory;
  readonly logger: Logger;
}

/** A WebSocket on which each message gets one answer. Keeps the limits on memory, and slows down a client that does not read. */
export class MessageSocket implements Upgraded {
  readonly #deps: MessageSocketDependencies;
  readonly #user: MessageUser;
  /** The message that is not complete yet, which the library holds. */
  readonly #arriving: HeldMemory;
  readonly #openedAt = performance.now();
  #pingedAt = this.#openedAt;
  #receivedBytes = 0;
  #pending = 0;
  #reading: Promise<void> = Promise.resolve();
  /** The frames of two answers must not be mixed. */
  #sending: Promise<void> = Promise.resolve();
  #isOpen = true;
  #isFinishing = false;

  constructor(deps: MessageSocketDependencies, userOf: (socket: MessageSocket) => MessageUser) {
    this.#deps = deps;
    this.#arriving = this.newMemory();
    this.#user = userOf(this);
    const { socket, webSocket } = deps;
    socket.prependListener('data', ({ length }: Buffer) => this.#count(length));
    socket.on('drain', () => this.#regulate());
    webSocket.on('message', (message: Buffer, isBinary) => this.#receive(message, isBinary));
    for (const control of ['ping', 'pong']) {
      webSocket.on(control, ({ length }: Buffer) => {
        this.#arriving.free(FRAME_HEAD_BYTES + length);
        this.#regulate();
      });
    }
    // The library closes the connection, and tells the client why.
    webSocket.on('error', () => this.#end());
    webSocket.on('close', () => {
      this.#end();
      this.#arriving.free();
    });
  }

  get isAdmitted(): boolean {
    return this.#isOpen && this.#user.isAdmitted;
  }

  get isBusy(): boolean {
    return this.#isOpen && this.#pending > 0;
  }

  /** Memory for this client. The connection is cut when other clients need it. */
  newMemory(): HeldMemory {
    const memory = new HeldMemory(this.#deps.memory);
    memory.onEviction = () => this.#deps.webSocket.terminate();
    return memory;
  }

  tick(): void {
    if (!this.#isOpen) return;
    const now = performance.now();
    if (!this.#user.isAdmitted && now - this.#openedAt > LOGIN.ms) {
      this.close(closeCode.policy, 'the client has not said hello');
    } else if (now - this.#pingedAt > PING_MS) {
      this.#pingedAt = now;
      this.#deps.webSocket.ping();
    }
    this.#user.tick();
  }

  finish(): void {
    this.#isFinishing = true;
    this.#regulate();
  }

  /** Resolves when the text has left, or cannot any more. */
  send(text: Text): Promise<void> {
    const sent = this.#sending.then(() => this.#sendFrames(text));
    this.#sending = sent.catch(() => {});
    return sent;
  }

  close(code: number, reason: string): void {
    if (!this.#isOpen) return;
    this.#end();
    const { webSocket } = this.#deps;
    webSocket.close(code, reason.replace(/[^ -~]/g, '?').slice(0, MAX_REASON_BYTES));
    webSocket.resume();
  }

  /** Closes the connection after an error that belongs to no request. */
  fail(error: unknown): void {
    if (error instanceof HttpError) {
      const codes: Record<number, number> = { 413: closeCode.tooLarge, 503: closeCode.later };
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
      const isChecked = this.#user.isAdmitted || (this.#isOpen && this.#pending > 0);
      if (isChecked || this.#receivedBytes <= LOGIN.bytes) return;
    } catch (error) {
      this.fail(error);
    }
    this.#deps.webSocket.terminate();
  }

  #receive(message: Buffer, isBinary: boolean): void {
    this.#arriving.free();
    if (isBinary) this.close(closeCode.binary, 'this protocol has only text messages');
    if (!this.#isOpen) return;
    const memory = this.newMemory();
    try {
      memory.take(MESSAGE_BYTES + message.length);
    } catch (error) {
      this.fail(error);
      return;
    }
    // Only a message without others before it waits for those of other clients.
    if (this.#pending === 0) this.#reading = new Promise(startTogether);
    this.#pending++;
    this.#regulate();
    const read = this.#reading
      .then(() => giveWay(STEP_WORK + message.length))
      .then(() => (this.#isOpen ? this.#user.read(message, memory) : { answer: '' }));
    this.#reading = read.then(
      () => this.#regulate(),
      (error) => this.fail(error),
    );
    void read
      .then(async ({ answer }) => this.send(await answer))
      .catch((error) => this.#isOpen && this.fail(error))
      .finally(() => {
        memory.free();
        this.#pending--;
        this.#regulate();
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
    await giveWay(piece.length);
  }

  #regulate(): void {
    if (this.#isFinishing && this.#pending === 0)
      this.close(closeCode.goingAway, 'the server stops');
    if (!this.#isOpen) return;
    const { socket, webSocket } = this.#deps;
    const isFull = this.#pending >= (this.#user.isAdmitted ? MAX_PENDING : 1);
    if (isFull || socket.writableNeedDrain) webSocket.pause();
    else if (webSocket.isPaused) webSocket.resume();
  }

  #end(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#user.closed();
  }
}

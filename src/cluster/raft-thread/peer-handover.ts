import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { system } from '../../native/system.ts';
import { readIntoSlabs } from '../../runtime/sockets/static-reads.ts';

/**
 * Moves open sockets from one thread to another. The kernel copies the file descriptor: it is sent with SCM_RIGHTS over a
 * unix socket, as Node does between processes. Then each thread has a descriptor of its own, and can close it without harm
 * to the other. If both threads used the same descriptor number, the second `close` could hit a file that was opened after
 * the first.
 *
 * This file uses `process.binding('pipe_wrap')` and `socket._handle`. They are not public interfaces, but Node 20 to 26 have
 * them. `DescriptorSender.works` tells whether sockets can be moved. Otherwise peer-relay.ts passes on their bytes.
 */

/**
 * The unix socket to which the receiving thread connects. It sends the token, so that no other process can get the sockets.
 */
export interface HandoverAddress {
  readonly name: string;
  readonly token: string;
}

/** How long the receiver may take to confirm the first descriptor. */
const CONFIRM_TIMEOUT_MS = 5000;

/** A message is a decimal number with this many digits, and one descriptor. */
const NUMBER_LENGTH = 12;

/** The number of the first descriptor. It only tests whether descriptors arrive. */
const PROBE = 0;

/** The sending end, on the thread that accepts connections. */
export class DescriptorSender {
  readonly address: HandoverAddress;
  #listening: Pipe | undefined;
  #accepted = false;
  #pipe: Pipe | undefined;
  /** Whether descriptors arrive. Undefined until it is known. */
  #works: boolean | undefined;
  #whenKnown: (works: boolean) => void = () => {};

  constructor() {
    this.address = {
      name: `\0dqlited-handover-${randomBytes(16).toString('hex')}`,
      token: randomBytes(16).toString('hex'),
    };
    try {
      if (system.hasAbstractSockets) this.#listen();
      else this.#confirm(false);
    } catch {
      this.#confirm(false);
    }
  }

  /** Resolves to whether sockets can be moved. Call this when the receiver runs. */
  works(): Promise<boolean> {
    if (this.#works !== undefined) return Promise.resolve(this.#works);
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.#confirm(false), CONFIRM_TIMEOUT_MS);
      this.#whenKnown = (works) => {
        clearTimeout(timer);
        resolve(works);
      };
    });
  }

  /** Call this when the receiver has got the first descriptor: see `DescriptorReceiver`. */
  confirmed(): void {
    this.#listening?.close();
    this.#listening = undefined;
    this.#confirm(true);
  }

  /**
   * Moves `socket` to the receiver, which gets it with `number`. Returns the bytes that were read from the socket and not
   * used yet. The connection stays open, but `socket` cannot be used any more. Undefined: the socket cannot be moved, and is
   * unchanged.
   */
  send(number: number, socket: Socket): Buffer | undefined {
    const handle = handleOf(socket);
    if (this.#pipe === undefined || handle === undefined) return undefined;
    const leftover = stopReading(socket, handle);
    if (this.#sendHandle(number, handle, () => socket.destroy())) return leftover;
    handle.reading = true;
    handle.readStart();
    if (leftover.length > 0) socket.unshift(leftover);
    return undefined;
  }

  /** After this no socket can be moved. */
  close(): void {
    this.#confirm(false);
    this.#pipe?.close();
    this.#listening?.close();
    this.#pipe = undefined;
    this.#listening = undefined;
  }

  #confirm(works: boolean): void {
    if (this.#works !== undefined) return;
    this.#works = works;
    this.#whenKnown(works);
  }

  #listen(): void {
    const { Pipe, constants } = pipeBinding();
    const listening = new Pipe(constants.SERVER);
    this.#listening = listening;
    listening.onconnection = (_status, accepted) => {
      if (accepted === undefined) return;
      if (this.#accepted) accepted.close();
      else this.#accept(accepted);
    };
    if (listening.bind(this.address.name) !== 0 || listening.listen(1) !== 0) this.#confirm(false);
    listening.unref();
  }

  /**
   * Node cannot send descriptors through the handle of an accepted connection. A second handle on the same descriptor can
   * send them. The first handle is never used and never closed, so that the descriptor is closed only once.
   */
  #accept(accepted: Pipe): void {
    this.#accepted = true;
    const { Pipe, constants } = pipeBinding();
    const pipe = new Pipe(constants.IPC);
    accepted.unref();
    pipe.unref();
    if (pipe.open(accepted.fd) !== 0) {
      this.#confirm(false);
      return;
    }
    pipe.onread = (bytes) => {
      const text = bytes === undefined ? '' : Buffer.from(bytes).toString();
      if (text !== this.address.token || this.#listening === undefined) return this.#confirm(false);
      this.#pipe = pipe;
      if (!this.#sendHandle(PROBE, this.#listening, () => {})) this.#confirm(false);
    };
    pipe.readStart();
  }

  #sendHandle(number: number, handle: Handle, sent: () => void): boolean {
    const request = new (writeBinding().WriteWrap)();
    request.oncomplete = sent;
    const text = String(number).padStart(NUMBER_LENGTH, '0');
    return this.#pipe?.writeUtf8String(request, text, handle) === 0;
  }
}

/** The receiving end, on the thread that gets the connections. */
export class DescriptorReceiver {
  readonly #probed: () => void;
  /** A socket and the message with its number take different ways: the first to arrive waits here for the other. */
  readonly #sockets = new Map<number, Socket>();
  readonly #takers = new Map<number, (socket: Socket) => void>();
  #pipe: Pipe | undefined;

  /** @param probed the first descriptor has arrived. The sender must be told: call `DescriptorSender.confirmed` there. */
  constructor(address: HandoverAddress, probed: () => void) {
    this.#probed = probed;
    try {
      this.#connect(address);
    } catch {
      // The sender notices that the first descriptor is not confirmed.
      this.close();
    }
  }

  /**
   * Calls `use` when the socket with this number has arrived. The socket starts to read when it gets its first `data` listener. It does not have
   * the bytes that `DescriptorSender.send` has returned.
   */
  take(number: number, use: (socket: Socket) => void): void {
    this.#takers.set(number, use);
    this.#handOut(number);
  }

  close(): void {
    this.#pipe?.close();
    this.#pipe = undefined;
    for (const socket of this.#sockets.values()) socket.destroy();
  }

  #handOut(number: number): void {
    const [socket, use] = [this.#sockets.get(number), this.#takers.get(number)];
    if (socket === undefined || use === undefined) return;
    this.#sockets.delete(number);
    this.#takers.delete(number);
    use(socket);
  }

  #connect({ name, token }: HandoverAddress): void {
    const { Pipe, PipeConnectWrap, constants } = pipeBinding();
    const pipe = new Pipe(constants.IPC);
    this.#pipe = pipe;
    pipe.unref();
    const request = new PipeConnectWrap();
    request.oncomplete = (status) => {
      if (status !== 0) return this.close();
      pipe.writeUtf8String(new (writeBinding().WriteWrap)(), token);
      pipe.onread = (bytes) => this.#received(pipe, bytes);
      pipe.readStart();
    };
    pipe.connect(request, name);
  }

  /** Each read is exactly one message: the kernel does not join messages that carry descriptors. */
  #received(pipe: Pipe, bytes: ArrayBuffer | undefined): void {
    const handle = pipe.pendingHandle ?? undefined;
    pipe.pendingHandle = undefined;
    if (bytes === undefined || handle === undefined) {
      this.close();
      return;
    }
    const number = Number(Buffer.from(bytes).toString());
    if (number !== PROBE) {
      // An error before the socket is taken is noticed by its new owner.
      this.#sockets.set(
        number,
        readIntoSlabs(handle).on('error', () => {}),
      );
      this.#handOut(number);
      return;
    }
    handle.close();
    this.#probed();
  }
}

/** Stops reading. Returns the bytes that were read and not used yet. */
function stopReading(socket: Socket, handle: Handle): Buffer {
  socket.pause();
  const chunks: Buffer[] = [];
  for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) chunks.push(chunk);
  // This comes last, because `read` starts to read again.
  handle.reading = false;
  handle.readStop();
  return Buffer.concat(chunks);
}

interface Handle {
  readonly fd: number;
  reading: boolean;
  readStart(): number;
  readStop(): number;
  close(): void;
  unref(): void;
}

interface Pipe extends Handle {
  pendingHandle: Handle | undefined;
  onread: (bytes: ArrayBuffer | undefined) => void;
  onconnection: (status: number, accepted: Pipe | undefined) => void;
  bind(name: string): number;
  listen(backlog: number): number;
  open(fd: number): number;
  connect(request: object, name: string): number;
  writeUtf8String(request: object, text: string, handle?: Handle): number;
}

interface PipeBinding {
  readonly Pipe: new (type: number) => Pipe;
  readonly PipeConnectWrap: new () => { oncomplete: (status: number) => void };
  readonly constants: { readonly SERVER: number; readonly IPC: number };
}

interface WriteBinding {
  readonly WriteWrap: new () => { oncomplete: () => void };
}

function handleOf(socket: Socket): Handle | undefined {
  const { _handle: handle } = socket as unknown as { readonly _handle: Handle | null | undefined };
  return handle ?? undefined;
}

function pipeBinding(): PipeBinding {
  return binding('pipe_wrap') as PipeBinding;
}

function writeBinding(): WriteBinding {
  return binding('stream_wrap') as WriteBinding;
}

function binding(name: string): unknown {
  return (process as unknown as { binding(name: string): unknown }).binding(name);
}

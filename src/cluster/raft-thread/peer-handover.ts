import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { system } from '../../runtime/native/system.ts';
import { hasFallenBack } from '../../runtime/process/fallbacks.ts';
import { readIntoSlabs } from '../../runtime/sockets/static-reads.ts';

/**
 * Moves open sockets from one thread to another. The file descriptor is sent with SCM_RIGHTS over a
 * Unix socket, as Node does between processes, so the kernel duplicates it. Each thread then owns a
 * separate descriptor and can close it safely. If both threads shared one descriptor number, the
 * second `close` could hit an unrelated file opened after the first.
 *
 * This file uses `process.binding('pipe_wrap')` and `socket._handle`, which are not public APIs but
 * exist in Node 20 through 26. `DescriptorSender.works` reports whether sockets can be moved. If
 * not, peer-relay.ts relays their bytes instead.
 */

/**
 * The Unix socket that the receiving thread connects to. The receiver authenticates with the token,
 * so that no other process can obtain the sockets.
 */
export interface HandoverAddress {
  readonly name: string;
  readonly token: string;
}

/** The timeout for the receiver to confirm the probe descriptor. */
const confirmTimeoutMs = 5000;

/** Each message consists of a decimal number with this many digits, plus one descriptor. */
const numberLength = 12;

/**
 * The number that tags the first descriptor sent, a probe that only tests whether descriptor
 * passing works.
 */
const probeId = 0;

/** The sending side, on the thread that accepts connections. */
export class DescriptorSender {
  readonly address: HandoverAddress;
  #listening: Pipe | undefined;
  #accepted = false;
  #pipe: Pipe | undefined;
  /** Whether descriptor passing works. Undefined until the probe has completed. */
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

  /**
   * Resolves to true if sockets can be moved between threads. Must not be called until the receiver
   * is running.
   */
  works(): Promise<boolean> {
    if (this.#works !== undefined) return Promise.resolve(this.#works);
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.#confirm(false), confirmTimeoutMs);
      this.#whenKnown = (works) => {
        clearTimeout(timer);
        resolve(works);
      };
    });
  }

  /**
   * Records that the probe descriptor has reached the receiving thread, which shows that descriptor
   * passing works. See `DescriptorReceiver`.
   */
  confirmed(): void {
    this.#listening?.close();
    this.#listening = undefined;
    this.#confirm(true);
  }

  /**
   * Moves `socket` to the receiver, tagged with `number`, and returns the bytes that were read from
   * it but not consumed. The connection stays open, but `socket` is no longer usable. Returns
   * undefined, leaving the socket intact, if it cannot be moved.
   */
  send(number: number, socket: Socket): Buffer | undefined {
    if (hasFallenBack('socket-handover')) return undefined;
    const handle = handleOf(socket);
    if (this.#pipe === undefined || handle === undefined) return undefined;
    const leftover = stopReading(socket, handle);
    if (this.#sendHandle(number, handle, () => socket.destroy())) return leftover;
    handle.reading = true;
    handle.readStart();
    if (leftover.length > 0) socket.unshift(leftover);
    return undefined;
  }

  /** Closes the sender. No sockets can be moved afterwards. */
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
      try {
        if (this.#accepted) accepted.close();
        else this.#accept(accepted);
      } catch {
        this.#confirm(false);
      }
    };
    if (listening.bind(this.address.name) !== 0 || listening.listen(1) !== 0) this.#confirm(false);
    listening.unref();
  }

  /**
   * Sets up the Unix socket connection from the receiving thread. Node cannot send file descriptors
   * through the handle of an accepted connection, so this opens a second handle, in IPC mode, on
   * the same connection. The first handle is never used or closed, so that the connection's
   * descriptor is closed only once.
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
      if (!this.#sendHandle(probeId, this.#listening, () => {})) this.#confirm(false);
    };
    pipe.readStart();
  }

  #sendHandle(number: number, handle: Handle, sent: () => void): boolean {
    const text = String(number).padStart(numberLength, '0');
    try {
      const request = new (writeBinding().WriteWrap)();
      request.oncomplete = sent;
      return this.#pipe?.writeUtf8String(request, text, handle) === 0;
    } catch {
      return false;
    }
  }
}

/** The receiving side, on the thread that takes over the connections. */
export class DescriptorReceiver {
  readonly #probed: () => void;
  /**
   * A socket is passed over the Unix socket, whereas the request to take it over, which names the
   * socket by number, arrives as a thread message. Whichever arrives first waits in one of these
   * two maps for the other.
   */
  readonly #sockets = new Map<number, Socket>();
  readonly #receivers = new Map<number, (socket: Socket) => void>();
  #pipe: Pipe | undefined;

  /**
   * @param probed called when the probe descriptor arrives. It must arrange for
   * `DescriptorSender.confirmed` to be called on the sending thread.
   */
  constructor(address: HandoverAddress, probed: () => void) {
    this.#probed = probed;
    try {
      this.#connect(address);
    } catch {
      // There is no need to report the failure. The sender times out waiting for the probe to be
      // confirmed.
      this.close();
    }
  }

  /**
   * Calls `use` once the socket with this number has arrived. The socket starts reading when its
   * first `data` listener is attached. It does not replay the bytes that `DescriptorSender.send`
   * returned.
   */
  take(number: number, use: (socket: Socket) => void): void {
    this.#receivers.set(number, use);
    this.#handOut(number);
  }

  close(): void {
    this.#pipe?.close();
    this.#pipe = undefined;
    for (const socket of this.#sockets.values()) socket.destroy();
  }

  #handOut(number: number): void {
    const [socket, use] = [this.#sockets.get(number), this.#receivers.get(number)];
    if (socket === undefined || use === undefined) return;
    this.#sockets.delete(number);
    this.#receivers.delete(number);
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
      try {
        pipe.writeUtf8String(new (writeBinding().WriteWrap)(), token);
        pipe.onread = (bytes) => this.#received(pipe, bytes);
        pipe.readStart();
      } catch {
        this.close();
      }
    };
    pipe.connect(request, name);
  }

  /**
   * Each read returns exactly one message, because the kernel does not coalesce messages that carry
   * descriptors.
   */
  #received(pipe: Pipe, bytes: ArrayBuffer | undefined): void {
    const handle = pipe.pendingHandle ?? undefined;
    pipe.pendingHandle = undefined;
    if (bytes === undefined || handle === undefined) {
      this.close();
      return;
    }
    const number = Number(Buffer.from(bytes).toString());
    if (number !== probeId) {
      // Ignore errors until the socket is claimed. Its new owner will notice that it has failed.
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

/** Stops reading, and returns the bytes that were read but not consumed. */
function stopReading(socket: Socket, handle: Handle): Buffer {
  socket.pause();
  const chunks: Buffer[] = [];
  for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) chunks.push(chunk);
  // Stop the handle last, because `socket.read` starts it reading again.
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

import { assert, unreachable } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import { Outbox } from './outbox.ts';
import { type PackedError, packError, unpackError } from './packed-error.ts';
import type { Parcel } from './parcel.ts';
import type { Address, Lendable, Remote } from './remote.ts';
import { StreamReader, StreamSender } from './streams.ts';

/** A message port, or a Worker, which has the same interface. */
export interface Port {
  postMessage(message: unknown, moves: readonly ArrayBuffer[]): void;
  on(event: 'message', receive: (message: unknown) => void): unknown;
}

/** A request to call a method on the object at address `to`. */
interface Request {
  readonly to: string | number;
  readonly method: string;
  readonly args: readonly unknown[];
}

/**
 * The messages that threads exchange. The thread that starts a call or stream assigns its `id`.
 * Both end with `done` or `failed`.
 */
type Message =
  | (Request & { readonly kind: 'tell' })
  | (Request & { readonly kind: 'call'; readonly id: number })
  | (Request & { readonly kind: 'stream'; readonly id: number; readonly creditBytes: number })
  | { readonly kind: 'item'; readonly id: number; readonly value: unknown; readonly bytes: number }
  | { readonly kind: 'credit'; readonly id: number; readonly bytes: number }
  | { readonly kind: 'cancel'; readonly id: number }
  | { readonly kind: 'done'; readonly id: number; readonly value: unknown }
  | { readonly kind: 'failed'; readonly id: number; readonly error: PackedError }
  | { readonly kind: 'release'; readonly loan: number };

/** An outstanding call or stream that this thread has started. */
interface Pending {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
  readonly reader?: StreamReader;
}

type Batch = readonly Message[];

/**
 * One end of an RPC channel between two threads. Each end serves or lends objects, and uses those
 * of the other end through `Remote`.
 *
 * If a method's promise or stream fails, the error is sent to the calling thread. A synchronous
 * throw is considered a bug, and is raised on the method's own thread.
 */
export class Channel {
  readonly #outbox: Outbox<Message>;
  readonly #objects = new Map<string | number, object>();
  readonly #pending = new Map<number, Pending>();
  readonly #senders = new Map<number, StreamSender>();
  readonly #clock: Clock;
  readonly #maxBatchMs: number;
  /** The batches that wait for the next turn. Undefined if a batch may be handled at once. */
  #backlog: Batch[] | undefined;
  #lastId = 0;
  #closedBy: Error | undefined;

  /**
   * The caller must register all its services (see `serve`) in the same event loop turn in which it
   * creates the channel, because the other thread may already have sent requests.
   * @param maxBatchMs after a batch of messages that took longer, the next one waits for another turn.
   * Node.js would otherwise deliver a long backlog in a single turn
   */
  constructor(port: Port, clock: Clock, maxBatchMs = Number.POSITIVE_INFINITY) {
    this.#clock = clock;
    this.#maxBatchMs = maxBatchMs;
    this.#outbox = new Outbox((batch, moves) => {
      if (this.isOpen) port.postMessage(batch, moves);
    }, clock);
    port.on('message', (batch) => {
      if (this.#backlog === undefined) this.#receiveBatches([batch as Batch]);
      else this.#backlog.push(batch as Batch);
    });
  }

  #receiveBatches(batches: Batch[]): void {
    const endsAt = this.#clock.now() + this.#maxBatchMs;
    for (let batch = batches.shift(); batch !== undefined; batch = batches.shift()) {
      for (const message of batch) if (this.isOpen) this.#receive(message);
      if (this.#clock.now() <= endsAt) continue;
      this.#backlog = batches;
      this.#clock.nextTurn(() => this.#receiveBacklog());
      return;
    }
  }

  #receiveBacklog(): void {
    const batches = this.#backlog ?? [];
    this.#backlog = undefined;
    this.#receiveBatches(batches);
  }

  get isOpen(): boolean {
    return this.#closedBy === undefined;
  }

  /** Exposes `object` to the other thread at a fixed address. */
  serve<Api extends object>(address: Address<Api>, object: NoInfer<Api>): void {
    this.#objects.set(address, object);
  }

  /**
   * Exposes `object` to the other thread until that thread releases it. Returns the object's
   * address (its loan), which the caller must send to the other thread.
   */
  lend<Api extends Lendable>(object: Api): Address<Api> {
    const loan = ++this.#lastId;
    if (this.isOpen) this.#objects.set(loan, object);
    else object.release();
    return loan as Address<Api>;
  }

  /** Returns a proxy for the object that the other thread serves or has lent at this address. */
  remote<Api>(to: Address<Api>): Remote<Api> {
    const outbox = this.#outbox;
    let isReleased = false;
    const request = (method: PropertyKey, args: readonly unknown[]): Request => {
      assert(!isReleased, 'a loan is not used after its release');
      return { to, method: method as string, args: args.map((arg) => outbox.unpack(arg)) };
    };
    return {
      tell: (method, ...args) => outbox.post({ kind: 'tell', ...request(method, args) }),
      tellNow: (method, ...args) => {
        outbox.add({ kind: 'tell', ...request(method, args) });
        outbox.flush();
      },
      tellLater: (method, take, withinMs) => {
        const make = (): Message | undefined => {
          const arg = take();
          return arg === undefined ? undefined : { kind: 'tell', ...request(method, [arg]) };
        };
        outbox.addLater(take, make, withinMs);
      },
      call: (method, ...args) => this.#call(request(method, args)) as never,
      stream: (method, creditBytes, ...args) =>
        this.#stream(request(method, args), creditBytes) as never,
      release: () => {
        if (!isReleased) outbox.post({ kind: 'release', loan: to as number });
        isReleased = true;
      },
    };
  }

  /** Sends the requests buffered in this turn immediately. */
  flush(): void {
    this.#outbox.flush();
  }

  /**
   * Closes the channel once the other thread has exited. Pending calls and streams fail with
   * `reason`, and all objects lent to that thread are released. Idempotent.
   */
  close(reason: Error): void {
    // These messages arrived before the cause, and may settle calls.
    while (this.#backlog !== undefined) this.#receiveBacklog();
    if (!this.isOpen) return;
    this.#closedBy = reason;
    this.#outbox.flush();
    for (const { reject } of this.#pending.values()) reject(reason);
    this.#pending.clear();
    for (const sender of this.#senders.values()) sender.cancel();
    for (const address of this.#objects.keys()) {
      if (typeof address === 'number') this.#release(address);
    }
  }

  #call(request: Request): Promise<unknown> {
    const id = ++this.#lastId;
    this.#outbox.post({ kind: 'call', id, ...request });
    return new Promise((resolve, reject) => this.#await(id, { resolve, reject }));
  }

  #stream(request: Request, creditBytes: number): StreamReader {
    const id = ++this.#lastId;
    const reader = new StreamReader({
      credit: (bytes) => this.#outbox.post({ kind: 'credit', id, bytes }),
      cancel: () => {
        this.#pending.delete(id);
        this.#outbox.post({ kind: 'cancel', id });
      },
    });
    this.#outbox.post({ kind: 'stream', id, creditBytes, ...request });
    this.#await(id, { resolve: () => reader.end(), reject: (error) => reader.end(error), reader });
    return reader;
  }

  #await(id: number, pending: Pending): void {
    if (this.#closedBy === undefined) this.#pending.set(id, pending);
    else pending.reject(this.#closedBy);
  }

  #receive(message: Message): void {
    switch (message.kind) {
      case 'tell':
        this.#run(message);
        break;
      case 'call':
        void this.#respond(message.id, this.#run(message));
        break;
      case 'stream':
        void this.#send(message.id, message.creditBytes, this.#run(message));
        break;
      case 'item':
        this.#pending.get(message.id)?.reader?.push(message.value, message.bytes);
        break;
      case 'credit':
        this.#senders.get(message.id)?.credit(message.bytes);
        break;
      case 'cancel':
        this.#senders.get(message.id)?.cancel();
        break;
      case 'done':
        this.#end(message.id)?.resolve(message.value);
        break;
      case 'failed':
        this.#end(message.id)?.reject(unpackError(message.error));
        break;
      case 'release':
        this.#release(message.loan);
        break;
      default:
        unreachable(message);
    }
  }

  #run({ args, method, to }: Request): unknown {
    const object = this.#objects.get(to);
    assert(object !== undefined, 'this thread has the object that the other one calls');
    return Reflect.apply(Reflect.get(object, method), object, args);
  }

  async #respond(id: number, result: unknown): Promise<void> {
    try {
      const value = this.#outbox.unpack(await result);
      this.#outbox.post({ kind: 'done', id, value });
    } catch (error) {
      this.#outbox.post({ kind: 'failed', id, error: packError(error) });
    }
  }

  async #send(id: number, creditBytes: number, parcels: unknown): Promise<void> {
    const sender = new StreamSender(creditBytes);
    this.#senders.set(id, sender);
    const sent = sender.send(parcels as AsyncIterable<Parcel<unknown>>, (parcel) => {
      const value = this.#outbox.unpack(parcel);
      this.#outbox.post({ kind: 'item', id, value, bytes: parcel.sizeBytes });
    });
    await this.#respond(id, sent);
    this.#senders.delete(id);
  }

  #end(id: number): Pending | undefined {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    return pending;
  }

  #release(loan: number): void {
    const object = this.#objects.get(loan) as Lendable | undefined;
    this.#objects.delete(loan);
    object?.release();
  }
}

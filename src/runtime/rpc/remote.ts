import type { Parcel } from './parcel.ts';

declare const api: unique symbol;

/** Identifies an object that implements `Api` to the other thread. Addresses are plain data. */
export type Address<Api> = (string | number) & { readonly [api]: Api };

/**
 * Returns the fixed address of an object that a thread serves for as long as its channel is open.
 */
export function service<Api>(name: string): Address<Api> {
  return name as Address<Api>;
}

/** An object that can be lent to another thread. */
export interface Lendable {
  /** Called exactly once, when the other thread releases its loan or the channel closes. */
  release(): void;
}

type Arguments<Method> = Method extends (...args: infer All) => unknown
  ? { [At in keyof All]: All[At] | Parcel<All[At]> }
  : never;

type Result<Method> = Method extends (...args: never[]) => infer Returned
  ? Unpacked<Awaited<Returned>>
  : never;

type Item<Method> = Method extends (...args: never[]) => AsyncIterable<Parcel<infer Value>>
  ? Value
  : never;

type Unpacked<Sent> = Sent extends Parcel<infer Value> ? Value : Sent;

/**
 * A proxy for an object on the other thread. Methods run in request order, across all of that
 * thread's objects. A request is sent at the end of the event loop turn or on `Channel.flush`, and
 * its arguments are only copied at that point.
 */
export interface Remote<Api> {
  /** Calls a method without waiting for it to complete. */
  tell<Name extends keyof Api>(method: Name, ...args: Arguments<Api[Name]>): void;
  /** Like `tell`, but sends the request immediately. */
  tellNow<Name extends keyof Api>(method: Name, ...args: Arguments<Api[Name]>): void;
  /**
   * Defers a request that no client is waiting for, so that more data can accumulate for it. `take`
   * is called to produce the argument just before any other request is sent, or after `withinMs` at
   * the latest. Until then, repeated calls with the same `take` are coalesced. If `take` returns
   * undefined, nothing is sent.
   */
  tellLater<Name extends keyof Api>(
    method: Name,
    take: () => Arguments<Api[Name]>[0] | undefined,
    withinMs: number,
  ): void;
  /**
   * Calls a method and resolves to its result. Rejects if the method's promise rejects or the
   * channel closes.
   */
  call<Name extends keyof Api>(
    method: Name,
    ...args: Arguments<Api[Name]>
  ): Promise<Result<Api[Name]>>;
  /**
   * Calls a method that yields parcels, and streams their values one by one, without splitting or
   * merging them. For backpressure, the other thread pauses while the unconsumed parcels total
   * `creditBytes` or more. Stopping the iteration early cancels the method.
   */
  stream<Name extends keyof Api>(
    method: Name,
    creditBytes: number,
    ...args: Arguments<Api[Name]>
  ): AsyncIterableIterator<Item<Api[Name]>>;
  /** Ends the loan of an object. Idempotent. */
  release(): void;
}

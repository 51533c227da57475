import type { Parcel } from './parcel.ts';

declare const api: unique symbol;

/** Names an object with the methods of `Api` for the other thread. Plain data. */
export type Address<Api> = (string | number) & { readonly [api]: Api };

/** The fixed address of an object that a thread serves as long as its channel is open. */
export function service<Api>(name: string): Address<Api> {
  return name as Address<Api>;
}

/** An object that can be lent to another thread. */
export interface Lendable {
  /** Called once: when the other thread has released its lease, or the channel is closed. */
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
 * An object of the other thread. The methods of all its objects run in the order of the requests. A request leaves at the end of the turn, or
 * with `Channel.flush`, and its arguments are copied then.
 */
export interface Remote<Api> {
  /** Runs a method whose end nobody waits for. */
  tell<Name extends keyof Api>(method: Name, ...args: Arguments<Api[Name]>): void;
  /** The same, and the request leaves at once. */
  tellNow<Name extends keyof Api>(method: Name, ...args: Arguments<Api[Name]>): void;
  /**
   * For a request that no client waits for, and that may still grow. `take` gives its argument before any other request is made, or after
   * `withinMs`. Several calls with the same `take` until then count as one. When `take` returns undefined, nothing is sent.
   */
  tellLater<Name extends keyof Api>(
    method: Name,
    take: () => Arguments<Api[Name]>[0] | undefined,
    withinMs: number,
  ): void;
  /** Resolves to the result of a method. Rejects when the promise of the method does, or the channel is closed. */
  call<Name extends keyof Api>(
    method: Name,
    ...args: Arguments<Api[Name]>
  ): Promise<Result<Api[Name]>>;
  /**
   * Reads the parcels that a method yields, as they were sent. The other thread waits while the reader has not used `creditBytes` of them.
   * A reader that stops early ends the method.
   */
  stream<Name extends keyof Api>(
    method: Name,
    creditBytes: number,
    ...args: Arguments<Api[Name]>
  ): AsyncIterableIterator<Item<Api[Name]>>;
  /** Ends the lease of a lent object. A second call does nothing. */
  release(): void;
}

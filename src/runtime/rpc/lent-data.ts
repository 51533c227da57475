import type { Channel } from './channel.ts';
import type { Address, Lendable } from './remote.ts';

/**
 * A copy of plain data for the other thread, such as the locations of pages in a file. What the
 * data describes stays valid until that thread releases `loan`, its handle on the original object.
 */
export interface LentData<Data extends Lendable> {
  readonly data: Omit<Data, 'release'>;
  readonly loan: Address<Lendable>;
}

export function lendData<Data extends Lendable>(channel: Channel, original: Data): LentData<Data> {
  const { release: _, ...data } = original;
  return { data, loan: channel.lend<Lendable>(original) };
}

/** Unwraps data lent by the other thread. Calling `release` on the result releases the original. */
export function borrowData<Data extends Lendable>(channel: Channel, lent: LentData<Data>): Data {
  return { ...lent.data, release: channel.remote(lent.loan).release } as Data;
}

import type { Channel } from './channel.ts';
import type { Address, Lendable } from './remote.ts';

/** A copy of plain data for the other thread, with the lease that keeps the data true: for example the places of pages in a file. */
export interface LentData<Data extends Lendable> {
  readonly data: Omit<Data, 'release'>;
  readonly lease: Address<Lendable>;
}

export function lendData<Data extends Lendable>(channel: Channel, original: Data): LentData<Data> {
  const { release: _, ...data } = original;
  return { data, lease: channel.lend<Lendable>(original) };
}

/** The data of the other thread. Its `release` releases the original. */
export function borrowData<Data extends Lendable>(channel: Channel, lent: LentData<Data>): Data {
  return { ...lent.data, release: channel.remote(lent.lease).release } as Data;
}

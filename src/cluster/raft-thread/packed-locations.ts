// Receiving a message takes a few microseconds for each object in it. The page locations of many
// small databases therefore cross between the threads in a few arrays, and are unpacked on demand.

import { minSharedLength } from '../../storage/checkpoint/location-array.ts';
import type { HeldCheckpoint, NewLocations } from '../../vfs/checkpoint/checkpoint-port.ts';

interface PackedArrays {
  /** The names, each followed by NUL. */
  readonly names: string;
  readonly lengths: Uint32Array;
  /** The short arrays, one after another. */
  readonly short: Uint32Array;
  /** These are in shared memory, so they cross without being copied. */
  readonly long: readonly Uint32Array[];
}

export type Packed<Data> = Omit<Data, 'databases'> & { readonly databases: PackedArrays };

type NamedArray = readonly [name: string, array: Uint32Array];

export function packLocations(locations: NewLocations): Packed<NewLocations> {
  const arrays = Array.from(locations.databases, ({ name, pages }) => [name, pages] as const);
  return { ...locations, databases: pack(arrays) };
}

export function unpackLocations(packed: Packed<NewLocations>): NewLocations {
  return { ...packed, databases: unpack(packed.databases, (name, pages) => ({ name, pages })) };
}

export function packCheckpoint(held: HeldCheckpoint): Packed<HeldCheckpoint> {
  const arrays = Array.from(held.databases, ({ locations, name }) => [name, locations] as const);
  return { ...held, databases: pack(arrays) };
}

export function unpackCheckpoint(packed: Packed<HeldCheckpoint>): HeldCheckpoint {
  const databases = unpack(packed.databases, (name, locations) => ({
    name,
    pageCount: locations.length / 2,
    locations,
  }));
  return { ...packed, databases };
}

function pack(arrays: readonly NamedArray[]): PackedArrays {
  const lengths = Uint32Array.from(arrays, ([, array]) => array.length);
  const short = new Uint32Array(
    lengths.reduce((sum, length) => sum + (length < minSharedLength ? length : 0), 0),
  );
  const long: Uint32Array[] = [];
  let at = 0;
  for (const [, array] of arrays) {
    if (array.length >= minSharedLength) long.push(array);
    else {
      short.set(array, at);
      at += array.length;
    }
  }
  return { names: arrays.map(([name]) => `${name}\0`).join(''), lengths, short, long };
}

function unpack<Item>(
  { lengths, long, names, short }: PackedArrays,
  itemOf: (name: string, array: Uint32Array) => Item,
): Iterable<Item> {
  return {
    *[Symbol.iterator]() {
      let [nameAt, shortAt, longAt] = [0, 0, 0];
      for (const length of lengths) {
        const name = names.slice(nameAt, names.indexOf('\0', nameAt));
        nameAt += name.length + 1;
        if (length >= minSharedLength) yield itemOf(name, long[longAt++] as Uint32Array);
        else {
          yield itemOf(name, short.subarray(shortAt, shortAt + length));
          shortAt += length;
        }
      }
    },
  };
}

import t from 'tap';
import {
  packCheckpoint,
  packLocations,
  unpackCheckpoint,
  unpackLocations,
} from '../../../src/cluster/raft-thread/packed-locations.ts';
import { locationArray, minSharedLength } from '../../../src/storage/checkpoint/location-array.ts';

const lengths = [2, minSharedLength, 6, minSharedLength - 2, minSharedLength + 2, 4];
const arrays = lengths.map((length, at) => ({
  name: 'é'.repeat(at),
  array: locationArray(length).fill(at + 1),
}));

t.test('page locations cross between threads unchanged, and long ones uncopied', (t) => {
  const moved = arrays.map(({ array, name }) => ({ name, pages: array }));
  const locations = unpackLocations(structuredClone(packLocations({ databases: moved })));
  t.strictSame([...locations.databases], moved);
  const stored = arrays.map(({ array, name }) => ({
    name,
    pageCount: array.length / 2,
    locations: array,
  }));
  const held = unpackCheckpoint(structuredClone(packCheckpoint({ path: 'a', databases: stored })));
  t.strictSame([held.path, [...held.databases]], ['a', stored]);
  t.strictSame(
    Array.from(held.databases, (one) => one.locations.buffer instanceof SharedArrayBuffer),
    lengths.map((length) => length >= minSharedLength),
  );
  t.end();
});

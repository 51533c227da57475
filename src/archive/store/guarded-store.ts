import type { ObjectStore } from './object-store.ts';

/** Returns a view of a store that awaits `guard` before each request, and fails if that does. */
export function guardedStore(store: ObjectStore, guard: () => Promise<void>): ObjectStore {
  return {
    async *list(directory, after) {
      await guard();
      yield* store.list(directory, after);
    },
    sizeOf: (directory) => guard().then(() => store.sizeOf(directory)),
    get: (name) => guard().then(() => store.get(name)),
    put: (name, bytes) => guard().then(() => store.put(name, bytes)),
    replace: (name, bytes, expected) => guard().then(() => store.replace(name, bytes, expected)),
    remove: (name) => guard().then(() => store.remove(name)),
    removeUnfinished: (directory, beforeMs) =>
      guard().then(() => store.removeUnfinished?.(directory, beforeMs)),
  };
}

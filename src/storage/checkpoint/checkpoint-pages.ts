import type { OwnPages } from '../../raft/ports.ts';
import { checkpointBlockBytes } from './format.ts';
import type { GenerationReader } from './generation-reader.ts';

/**
 * Makes a checkpoint's pages available while a snapshot is being received, so that pages that this
 * server already has need not be downloaded from the leader.
 */
export function checkpointPages(reader: GenerationReader): OwnPages {
  const databases = new Map([...reader.databases].map((database) => [database.name, database]));
  return {
    async read(name, numbers) {
      const database = databases.get(name);
      const there = numbers.filter((number) => number <= (database?.pageCount ?? 0));
      const first = there[0];
      const last = there.at(-1);
      if (database === undefined || first === undefined || last === undefined) return [];
      const readFrom = async (from: number, count: number): Promise<Buffer | undefined> => {
        const pages = Buffer.allocUnsafe(count * checkpointBlockBytes);
        // Treat a corrupt page as missing, so that the leader sends it.
        return reader.readPages(database, from, pages).then(
          () => pages,
          () => undefined,
        );
      };
      const all = await readFrom(first, last - first + 1);
      if (all === undefined) return Promise.all(there.map((number) => readFrom(number, 1)));
      return there.map((number) => {
        const at = (number - first) * checkpointBlockBytes;
        return all.subarray(at, at + checkpointBlockBytes);
      });
    },
  };
}

import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  writeCluster,
  writeFoundingFile,
  writeIdentity,
} from '../../../../src/storage/directory/app-files.ts';
import { parseFileName } from '../../../../src/storage/directory/file-names.ts';
import { encodePositions, inodeOf } from '../../../../src/storage/directory/positions.ts';
import { isDelta } from '../../../../src/vfs/checkpoint/sql-state-format.ts';
import type { History } from './history.ts';
import { LocalDisk } from './local-disk.ts';
import { LocalServer } from './local-server.ts';

/** The files of a directory, by name. */
export type Image = Map<string, Buffer>;

export function imageOf(directory: string): Image {
  const files = readdirSync(directory, { withFileTypes: true }).filter((one) => one.isFile());
  return new Map(files.map(({ name }) => [name, readFileSync(join(directory, name))]));
}

/** Recreates a directory, which then does not pass for a copy. */
export function writeImage(image: Image, directory: string): void {
  mkdirSync(directory, { recursive: true });
  for (const [name, bytes] of image) {
    writeFileSync(join(directory, name), name === 'positions' ? adopted(bytes, directory) : bytes);
  }
}

function adopted(positions: Buffer, directory: string): Buffer {
  const [json] = String(positions).split('\n');
  return encodePositions({ ...JSON.parse(json), inode: inodeOf(directory) });
}

/** The entries after which the prepared directory gets its files. */
const at = { firstSnapshot: 8, snapshot: 16, olderCheckpoint: 20, checkpoint: 28, closed: 36 };

/**
 * The directory of a killed server, with a snapshot, a later checkpoint, closed segments before and
 * after that, and an open segment. Most entries are deltas.
 */
export interface Prepared {
  readonly image: Image;
  /** The directory before the open segment was begun, and the entries of that segment. */
  readonly beforeOpen: Image;
  readonly openEntries;
  /** The name of the file of each kind, and its contents at an earlier time. */
  readonly files: Record<string, { readonly name: string; readonly older: Buffer }>;
  /** The directory after a clean stop instead. */
  readonly stopped: Image;
  /** Files that the server has renamed or deleted, by kind. */
  readonly former: Record<string, Image>;
}

export async function prepare(history: History, addresses: readonly string[]): Promise<Prepared> {
  const directory = join(history.root, `prepared-${addresses.length}`);
  mkdirSync(directory);
  const servers = addresses.map((address, i) => ({ id: BigInt(i + 1), address, role: 'voter' }));
  await writeIdentity(directory, servers[0]);
  await writeFoundingFile(directory, history.founding);
  const early = imageOf(directory);
  await writeCluster(directory, servers);
  const place = { disk: new LocalDisk(), directory };
  const server = await LocalServer.create(place);
  const images: Image[] = [];
  for (const entry of history.entries) {
    const { index } = entry;
    await server.write(entry);
    server.meta = { ...server.meta, configuration: { servers }, configurationIndex: 1 };
    if (index === at.snapshot) {
      // Pretend that a segment is damaged, so that the next snapshot is a full one.
      await server.store.repair({ kind: 'segment', path: '', segment: { last: index } });
    }
    if (Object.values(at).includes(index) && index !== at.closed) await server.snapshot();
    // Reading an entry closes its segment.
    if (index === at.checkpoint - 1 || index === at.closed)
      await server.store.readEntries(index, 0);
    await new Promise(setImmediate);
    images[index] = imageOf(directory);
  }
  await server.stop();
  const image = images.at(-1);
  const names = [...image.keys()].sort();
  const segmentWith = (index: number) =>
    names.find((name) => parseFileName(name).first <= index && index <= parseFileName(name).last);
  const openIn = (files: Image) =>
    [...files].find(([name, bytes]) => name.startsWith('open-') && bytes[0] !== 0);
  const nameIn = (files: Image, kind: string) =>
    [...files.keys()].filter((name) => parseFileName(name).kind === kind);
  const [snapshot, ...others] = nameIn(image, 'snapshot');
  assert.deepEqual([parseFileName(snapshot).id.index, others], [at.snapshot, []]);
  assert.ok(!segmentWith(1) && history.entries.slice(at.closed).some(isDelta));
  const first = images[at.firstSnapshot];
  const metadata = ['metadata1', 'metadata2'].toSorted(
    (a, b) => image.get(b)[8] - image.get(a)[8],
  )[0];
  const same = (name: string, then: Image) => ({ name, older: then.get(name) });
  const segment = (index: number) => ({
    name: segmentWith(index),
    older: openIn(images[index])[1],
  });
  const half = image.get(snapshot).subarray(0, image.get(snapshot).length >> 1);
  const files = {
    // A snapshot never changes, so its only older version is the one that was being written.
    snapshot: { name: snapshot, older: Buffer.from(half).fill(0, 0, 15) },
    'snapshot metadata': {
      name: `${snapshot}.meta`,
      older: first.get(nameIn(first, 'snapshotMeta')[0]),
    },
    checkpoint: same('checkpoint', images[at.olderCheckpoint]),
    'segment before the checkpoint': segment(at.snapshot + 5),
    'segment after the checkpoint': segment(at.checkpoint + 3),
    'open segment': { name: openIn(image)[0], older: openIn(images[at.closed + 3])[1] },
    vote: same(metadata, first),
    appended: same('appended', first),
    committed1: same('committed1', images[at.closed + 1]),
    committed2: same('committed2', images[at.closed + 1]),
    positions: same('positions', first),
    'info.yaml': same('info.yaml', early),
    'cluster.yaml': same('cluster.yaml', early),
    'founding.json': same('founding.json', early),
  };
  const ofKind = (then: Image, ...kinds: string[]) =>
    new Map([...then].filter(([name]) => kinds.includes(parseFileName(name).kind)));
  const everything = new Map(images.flatMap((then) => [...then]));
  const [lastName, lastBytes] = openIn(images[at.closed + 3]);
  const empty = Buffer.alloc(0);
  const former = {
    'compacted open segment': new Map([openIn(images[at.firstSnapshot - 2])]),
    'open segment before the checkpoint': new Map([openIn(images[at.snapshot + 5])]),
    'open segment after the checkpoint': new Map([openIn(images[at.checkpoint + 3])]),
    'last open segment': new Map([[lastName, lastBytes]]),
    'torn open segment': new Map([[lastName, Buffer.from(lastBytes).fill(0x55, 40, 60)]]),
    'open segment of an earlier process': new Map([
      ['open-99', openIn(images[at.snapshot + 2])[1]],
    ]),
    'closed segments': ofKind(everything, 'closed'),
    snapshot: ofKind(first, 'snapshot', 'snapshotMeta'),
    'snapshot data': ofKind(first, 'snapshot'),
    'snapshot metadata': ofKind(first, 'snapshotMeta'),
    positions: new Map([['positions', images[at.checkpoint + 3].get('positions')]]),
    'unfinished files': new Map(
      ['tmp-snapshot-99', 'arriving', 'arrived'].map((name) => [name, half]),
    ),
    markers: new Map(
      (servers.length > 1 ? ['join', 'unadmitted'] : ['join']).map((name) => [name, empty]),
    ),
    'files of one moment': images[at.snapshot - 3],
    'files of all moments': everything,
  };
  return {
    stopped: imageOf(directory),
    former,
    image,
    beforeOpen: images[at.closed],
    openEntries: history.entries.slice(at.closed),
    files,
  };
}

// Plan: long

import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import { parseFileName } from '../../src/storage/directory/file-names.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import type { Damage } from '../../src/storage/scrub/damage.ts';
import { scrubDirectory } from '../../src/storage/scrub/scrub-directory.ts';
import { SnapshotReader } from '../../src/storage/snapshot/snapshot-reader.ts';
import { numberSetting } from '../support/settings.ts';
import type { MemoryDisk } from './memory-disk.ts';
import { directory, Server, serverAfter, text } from './quick-server.ts';

/**
 * Returns the disk of a stopped server that has a snapshot, a checkpoint and closed segments.
 */
async function stopped(): Promise<{ disk: MemoryDisk; content: string }> {
  const server = await serverAfter(40, 8);
  // Stopping would abort the snapshot, which is written in the background.
  while (server.store.isWritingSnapshot) await setImmediate();
  const content = text(server.content());
  await server.stop();
  return { disk: server.disk, content };
}

async function scrub({ disk }: Server): Promise<Damage[]> {
  const damages: Damage[] = [];
  for await (const damage of scrubDirectory(disk, directory)) damages.push(damage);
  return damages;
}

/** Repairs a damaged file as a running server does, assuming that a peer has all pages. */
async function repair(server: Server, damage: Damage): Promise<void> {
  const page = damage.kind === 'page' ? pageOf(server, damage.page) : undefined;
  if ((await server.store.repair(damage, page)) === 'replacing') await server.snapshot();
}

function pageOf(server: Server, wanted: { database: string; number: number }): Buffer {
  const replica = server.machine.replicas.get(wanted.database);
  const content = replica?.database.page(wanted.number, replica.database.committed);
  return content === undefined ? Buffer.alloc(pageBytes) : Buffer.from(content);
}

/** Returns a snapshot's uncompressed content. */
async function contentOf(disk: MemoryDisk, path: string): Promise<Buffer> {
  const reader = await SnapshotReader.open(disk, path);
  const chunks: Buffer[] = [];
  for await (const chunk of reader.chunks()) chunks.push(chunk);
  await reader.close();
  return Buffer.concat(chunks);
}

/** Flips one bit. */
function flip(disk: MemoryDisk, path: string, at: number, random: Random): void {
  disk.damage(path, (bytes) => {
    bytes[at] = (bytes[at] ?? 0) ^ (1 << random.int(0, 7));
    return bytes;
  });
}

/**
 * For each kind of file, the spacing of the corruptions to test: the test flips one bit in every
 * range of this many bytes, times `spacing`.
 */
const partBytes = { checkpoint: 1024, snapshot: 40, snapshotMeta: 16, closed: 8192 };
const spacing = numberSetting('SCRUB_SPACING', { short: 3, full: 3, nightly: 1 });

for (const [kind, bytes] of Object.entries(partBytes)) {
  const stepBytes = bytes * spacing;
  t.test(`a wrong bit in a file of the kind "${kind}" is found and repaired`, async (t) => {
    const { content, disk } = await stopped();
    const random = seededRandom(3);
    const names = (await disk.list(directory)).filter((name) => parseFileName(name).kind === kind);
    t.ok(names.length > 0, `${names.length} files`);
    let found = 0;
    let missed = 0;
    for (const path of names.map((name) => `${directory}/${name}`)) {
      const { length } = await readWhole(disk, path);
      for (let at = 0; at < length; at += stepBytes) {
        const server = new Server(disk.remains(random));
        await server.start();
        const bit = Math.min(length - 1, at + random.int(0, stepBytes - 1));
        flip(server.disk, path, bit, random);
        if ((await scrub(server)).length > 0) found++;
        else if (kind !== 'snapshot') missed++;
        // Some bit flips in compressed data leave the content intact.
        else if (!(await contentOf(server.disk, path)).equals(await contentOf(disk, path)))
          missed++;
        // Scrub and repair several times. A damaged segment goes away only after the second
        // snapshot, when it is no longer needed.
        for (let round = 0; round < 3; round++) {
          for (const damage of await scrub(server)) await repair(server, damage);
        }
        const left = await scrub(server);
        if (left.length > 0) t.same(left, [], `${path} is repaired at ${bit}`);
        await server.stop();
        const next = new Server(server.disk.remains(random));
        await next.start();
        if (text(next.content()) !== content) t.fail(`wrong content after a wrong bit at ${bit}`);
        await next.stop();
      }
    }
    t.ok(found > 0, `${found} wrong bits were found`);
    // Damage may go undetected only in a checkpoint, whose free blocks and older root record are
    // never read.
    t.equal(missed > 0, kind === 'checkpoint', `${missed} wrong bits were not found`);
  });
}

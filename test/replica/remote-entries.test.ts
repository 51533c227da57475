import t from 'tap';
import type { Index, Term } from '../../src/base/ids.ts';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { encodeFrames, encodePart, type Page, pageBytes } from '../../src/protocol/commands.ts';
import type { Applied } from '../../src/raft/events.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { hurriedClock } from '../support/hurried-clock.ts';

function newMachine(): SqlStateMachine {
  return new SqlStateMachine({
    clock: hurriedClock,
    store: new PageStore(),
    limits: { maxDatabases: 9, maxSpeculativeTransactions: 9, maxSpeculativePages: 99 },
    onStopped: (reason) => t.fail(reason),
  });
}

/** Generates transactions as a leader would write them. Databases grow, shrink and are deleted. */
class Leader {
  readonly #random: Random;
  readonly #sizes = new Map<string, number>();
  #index = 0;
  #mark = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  next(): Applied[] {
    const random = this.#random;
    const name = ['a', 'b'][random.int(0, 9) === 0 ? 1 : 0] ?? '';
    const size = this.#sizes.get(name) ?? 1;
    const dice = random.int(0, 19);
    const newSize = dice === 0 ? 0 : dice < 3 ? random.int(1, size) : size + random.int(0, 2);
    const pages: Page[] = [];
    // Page 1 holds the database size. Pages beyond the old end may remain unwritten.
    if (newSize !== size || dice > 15) pages.push(this.#page(1, newSize));
    for (let changed = random.int(newSize === 0 ? 0 : 1, 4); changed > 0 && newSize > 1; changed--)
      pages.push(this.#page(random.int(2, newSize), newSize));
    if (pages.length === 0) return [];
    this.#sizes.set(name, newSize);
    if (pages.length < 3 || dice < 10) return [this.#entry(encodeFrames(name, pages))];
    const rest = pages.splice(2);
    return [
      this.#entry(encodePart({ name, number: 0, last: false }, pages)),
      this.#entry(encodePart({ name, number: 1, last: true }, rest)),
    ];
  }

  #page(number: number, size: number): Page {
    const content = Buffer.alloc(pageBytes, ++this.#mark);
    if (number === 1) content.writeUInt32BE(size, 28);
    return { number, content };
  }

  #entry(data: Buffer): Applied {
    const index = ++this.#index as Index;
    return { entry: { index, term: 1 as Term, type: 'command', data }, ticket: undefined };
  }
}

function contentOf(machine: SqlStateMachine): Record<string, string> {
  const content: Record<string, string> = {};
  for (const [name, { database, replicated }] of machine.replicas) {
    const image = database.pinCommitted();
    const bytes = Buffer.alloc(image.pageCount * pageBytes);
    for (let at = 0; at < image.pageCount; at++) image.copyPage(at + 1, bytes, at * pageBytes);
    image.release();
    content[name] =
      `${replicated} ${image.pageCount} ${database.countPages()} ${bytes.toString('latin1')}`;
  }
  return content;
}

t.test('entries that come together leave the same databases as one by one', (t) => {
  for (let seed = 1; seed <= 30; seed++) {
    const random = seededRandom(seed);
    const leader = new Leader(random);
    const [single, together] = [newMachine(), newMachine()];
    const indexes: Index[] = [];
    together.commits.subscribe({ reached: (index) => indexes.push(index) });
    for (let batch = 0; batch < 12; batch++) {
      const entries = Array.from({ length: random.int(1, 60) }, () => leader.next()).flat();
      for (const entry of entries) single.apply([entry]);
      together.apply(entries);
      if (t.same(contentOf(together), contentOf(single), `seed ${seed}, batch ${batch}`)) continue;
      t.end();
      return;
    }
    t.ok(indexes.every((index) => index % 256 === 0));
  }
  t.end();
});

t.test('a page that changes in many transactions is copied once', (t) => {
  const machine = newMachine();
  const changes = Array.from({ length: 200 }, (_, at): Applied => {
    const pageOne = Buffer.alloc(pageBytes, at);
    pageOne.writeUInt32BE(1, 28);
    const data = encodeFrames('a', [{ number: 1, content: pageOne }]);
    const entry = { index: (at + 1) as Index, term: 1 as Term, type: 'command' as const, data };
    return { entry, ticket: undefined };
  });
  machine.apply(changes);
  const database = machine.replicas.get('a')?.database;
  t.equal(database?.committedVersion, 1);
  t.equal(database?.page(1, database.committed)?.[100], 199);
  t.end();
});

t.test('subscribers hear commits in order, and each entry of a database if one needs it', (t) => {
  const leader = new Leader(seededRandom(1));
  const entries = Array.from({ length: 200 }, () => leader.next()).flat();
  const heardBy = (machine: SqlStateMachine, each: string) => {
    const heard: { name: string; index: number; pages: number }[] = [];
    machine.commits.subscribe({ needsEachEntry: (name) => name === each });
    machine.commits.subscribe({
      committed: ({ database, index, version }) =>
        heard.push({ name: database.name, index, pages: version.pageCount }),
    });
    return heard;
  };
  const [single, merging, exact] = [newMachine(), newMachine(), newMachine()];
  const [all, merged, each] = [heardBy(single, ''), heardBy(merging, ''), heardBy(exact, 'a')];
  exact.commits.subscribe({ committed: () => t.fail('heard after the end') })();
  for (const entry of entries) single.apply([entry]);
  merging.apply(entries);
  exact.apply(entries);
  const ofA = ({ name }: { name: string }) => name === 'a';
  t.same(each.filter(ofA), all.filter(ofA));
  t.ok(merged.length < all.length);
  const indexes = new Set(merged.map(({ index }) => index));
  t.same(
    merged,
    all.filter(({ index }) => indexes.has(index)),
    'a merged commit has the index of its last entry',
  );
  t.end();
});

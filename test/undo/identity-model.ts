/**
 * Generates histories of parents and children that keep reusing a few ids and values, and judges undos
 * by the rows' true identities. Those come from a twin database, which runs the same statements with
 * the parts in [brackets]: each insert draws a `uid` and a `soul`, and a new key draws a new `uid`.
 */
import { seededRandom } from '../../src/base/random.ts';

const tables = ['p', 'c'];
const columns = ['v', 'w', 'ref'];

/** In a child, `ref` is the foreign key. In a parent, it is a unique column. */
export function familyOf(seed: number) {
  const { int } = seededRandom(seed);
  const pick = (items) => items[int(0, items.length - 1)];
  const id = () => int(1, 4);
  const isNamed = seed % 3 === 0;
  let nameCount = 0;
  const name = () => (isNamed ? ++nameCount : int(0, 1));
  const target = pick(['id', 'id', 'id', 'ref']);
  const shapes = Object.fromEntries(
    tables.map((one) => [one, pick(['rowid', 'hidden', 'without'])]),
  );
  const create = (table, ref) =>
    `CREATE TABLE ${table} (id ${shapes[table] === 'rowid' ? 'INTEGER' : 'INT'} PRIMARY KEY, v, w, ref INT ${ref}
      [, uid DEFAULT (hex(randomblob(6))), soul DEFAULT (hex(randomblob(6)))]) ${shapes[table] === 'without' ? 'WITHOUT ROWID' : ''}`;
  const action = () => pick(['CASCADE', 'CASCADE', 'SET NULL', 'NO ACTION']);
  const refOf = (table, key) => {
    if (table === 'c') return `(SELECT max(${target}) FROM p WHERE ${target} <= ${id()})`;
    return target === 'id' ? 'NULL' : pick([key, key, id()]);
  };
  const into = (table, key = id()) =>
    `INTO ${table} (id, v, w, ref) VALUES (${key}, ${name()}, 0, ${refOf(table, key)})`;
  const statement = (table) => {
    const key = id();
    const where = pick([`id = ${key}`, `id = ${key}`, `id >= ${key}`]);
    // A hidden rowid shows that a row is the same if it gets its key back within a transaction.
    const rekeyed = shapes[table] === 'hidden' ? '' : '[, uid = hex(randomblob(6))]';
    const move = (verb, to) =>
      `${verb} ${table} SET id = ${to}${rekeyed} WHERE id = ${key} AND id <> ${to}`;
    return pick([
      `REPLACE ${into(table)}`,
      `INSERT OR IGNORE ${into(table, int(1, 6))}`,
      `INSERT OR IGNORE ${into('c', int(4, 7))}`,
      `INSERT ${into(table)} ON CONFLICT DO UPDATE SET w = 1 - w`,
      `DELETE FROM ${table} WHERE ${where}`,
      `DELETE FROM ${table} WHERE id = ${key}; INSERT ${into(table, key)}`,
      `UPDATE ${table} SET ${isNamed ? 'w' : pick(['v', 'w'])} = ${int(0, 1)} WHERE ${where}`,
      `UPDATE ${table} SET ref = ${refOf(table, 5)} WHERE id = ${key}`,
      move('UPDATE OR REPLACE', id()),
      `SAVEPOINT s; REPLACE ${into(table)}; ${pick(['ROLLBACK TO', 'RELEASE'])} s`,
      `${move('UPDATE', int(5, 6))}; INSERT ${into(table, key)}`,
    ]);
  };
  const steps = (count) =>
    Array.from({ length: count }, () =>
      Array.from({ length: int(1, 2) }, () => statement(pick(['p', 'p', 'c']))).join('; '),
    );
  const setup = [
    create('p', 'UNIQUE'),
    create(
      'c',
      `REFERENCES p (${target}) ON DELETE ${action()} ON UPDATE ${action()} DEFERRABLE INITIALLY DEFERRED`,
    ),
    ...tables.flatMap((table) => [1, 2, 3].map((key) => `INSERT OR IGNORE ${into(table, key)}`)),
  ];
  return {
    seed,
    target,
    shapes,
    isNamed,
    enforces: int(0, 1) === 1,
    only: pick([undefined, undefined, undefined, undefined, ...tables]),
    setup: setup.join('; '),
    mistake: steps(pick([1, 1, 2, 3])),
    later: steps(int(0, 3)),
  };
}

/** The query for a state, which maps names such as `p1` to rows. */
export function stateQuery({ shapes }) {
  const rowsOf = (
    table,
  ) => `SELECT '${table}' || id AS name, json_object('id', id, 'v', v, 'w', w, 'ref', ref
    [, 'uid', uid || id, 'soul', soul, 'rowid', ${shapes[table] === 'hidden' ? 'rowid' : 0}]) AS row FROM ${table}`;
  return `SELECT json_group_object(name, json(row)) FROM (${tables.map(rowsOf).join(' UNION ALL ')})`;
}

const namesIn = (...states) => [...new Set(states.flatMap(Object.keys))];
const looksSame = (a, b) => columns.every((column) => a?.[column] === b?.[column]);

/** What `dqlited history` must report for one commit. */
export function countsOf(before, after) {
  const counts = {};
  for (const name of namesIn(before, after)) {
    const [old, now] = [before[name], after[name]];
    const isKept = old?.uid === now?.uid;
    if (isKept && looksSame(old, now)) continue;
    counts[name[0]] ??= { inserted: 0, updated: 0, deleted: 0 };
    const ops = isKept ? ['updated'] : [old && 'deleted', now && 'inserted'];
    for (const op of ops) if (op) counts[name[0]][op]++;
  }
  return counts;
}

/** What the undo of one family's mistake may do. */
export class IdentityModel {
  #family;
  #states;
  #live;
  /** The rows that the mistake has changed, each with what a reversal would make of it. */
  #changes = new Map();
  /** Maps each row that the mistake has put back unchanged to the row that it had deleted. */
  #originals = new Map();

  /** @param states the twin's state after the setup and after each step */
  constructor(family, states) {
    this.#family = family;
    this.#states = states;
    this.#live = states.at(-1);
    const [before] = states;
    const [after, ...later] = states.slice(family.mistake.length);
    const range = states.slice(0, family.mistake.length + 1);
    for (const name of namesIn(before, after)) {
      if (!name.startsWith(family.only ?? '')) continue;
      const [old, made] = [before[name], after[name]];
      const isUpdate = range.every((state) => state[name]?.uid === old?.uid);
      if (looksSame(old, made)) this.#originals.set(made.uid, old.uid);
      if (looksSame(old, made) && old.rowid === made.rowid) continue;
      const written = columns.filter((column) => !isUpdate || old[column] !== made[column]);
      const isIntact = ({ [name]: row }) =>
        row?.uid === made.uid && written.every((column) => row[column] === made[column]);
      const values = Object.fromEntries(written.map((column) => [column, old?.[column]]));
      this.#changes.set(name, {
        isFree: made ? later.every(isIntact) : !this.#live[name],
        row: isUpdate ? { ...this.#live[name], ...values } : old,
      });
    }
  }

  get isEmpty() {
    return this.#changes.size === 0;
  }

  /** Returns what is wrong with the result of an undo without `--skip-conflicts`, if anything. */
  judgeWhole(isUndone, result) {
    const wanted = { ...this.#live };
    for (const [name, { row }] of this.#changes) wanted[name] = row;
    const conflict = [...this.#changes.values()].every(({ isFree }) => isFree)
      ? this.#violationIn(wanted, this.#family.enforces)
      : 'a later write is overwritten';
    if (isUndone && conflict) return conflict;
    if (!isUndone && !conflict) return 'it refused without need';
    const expected = isUndone ? wanted : this.#live;
    const wrong = namesIn(expected, result).find(
      (name) => !looksSame(expected[name], result[name]),
    );
    return wrong && `${wrong} is wrong`;
  }

  /** The same with `--skip-conflicts`, which may leave any row as it is. */
  judgePart(result) {
    const found = { ...this.#live };
    for (const name of namesIn(found, result)) {
      if (looksSame(found[name], result[name])) continue;
      const change = this.#changes.get(name);
      if (!change?.isFree || !looksSame(change.row, result[name])) return `${name} is overwritten`;
      found[name] = change.row;
    }
    // Moved rows are recognized by their values, so they must differ.
    for (const { soul } of this.#family.isNamed ? Object.values(this.#states[0]) : []) {
      const isIn = (state) => Object.values(state).some((row) => row?.soul === soul);
      if (isIn(this.#live) && !isIn(found)) return 'the only copy of a row is lost';
    }
    return this.#violationIn(found, this.#family.enforces);
  }

  #violationIn(state, refusesOrphans) {
    const rowsOf = (one, table) =>
      Object.entries(one).flatMap(([name, row]) =>
        name[0] === table && row?.ref != null ? [row] : [],
      );
    const refs = rowsOf(state, 'p').map(({ ref }) => ref);
    if (new Set(refs).size < refs.length) return 'a UNIQUE constraint fails';
    for (const child of rowsOf(state, 'c')) {
      const parent = this.#parentOf(child, state);
      const had = this.#parentsOf(child);
      if (parent ? had.length > 0 && !had.includes(parent) : refusesOrphans)
        return `c${child.id} has the wrong parent`;
    }
    return undefined;
  }

  /** Lists the parents of a restored reference before the mistake, or those that a live one has had. */
  #parentsOf(child) {
    const name = `c${child.id}`;
    const { length } = this.#family.mistake;
    const isSame = ({ [name]: row }) =>
      this.#uidOf(row) === this.#uidOf(child) && row.ref === child.ref;
    const isUntouched = isSame(this.#states[0]) && isSame(this.#states[length]);
    const isRewritten = (state, at) =>
      !isSame(state) && !(isUntouched && at < length && this.#family.only !== 'p');
    const end = this.#states.findIndex((state) => !isSame(state));
    const period = isSame(this.#live)
      ? this.#states.slice(this.#states.findLastIndex(isRewritten) + 1)
      : this.#states.slice(0, end);
    return period.flatMap((state) => this.#parentOf(child, state) ?? []);
  }

  #parentOf({ ref }, state) {
    const isParent = (name) => name[0] === 'p' && state[name]?.[this.#family.target] === ref;
    return this.#uidOf(state[Object.keys(state).find(isParent)]);
  }

  #uidOf(row) {
    return this.#originals.get(row?.uid) ?? row?.uid;
  }
}

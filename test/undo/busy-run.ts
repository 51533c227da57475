/**
 * One generated run: eight clients write to two tables before, during and after a mistake and its
 * undo. Each records the rows that its acknowledged statements returned. A trigger numbers the
 * changes, which puts the records in order, and shows which commit holds each.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { seededRandom } from '../../src/base/random.ts';
import { connect } from '../../src/client/database.ts';

const clientCount = 8;
const rowCount = 48;
const tables = ['a', 'b'];
const kinds = ['insert', 'update', 'delete'];
const keyless = '(id INT, plan, credit)';
const shapes = [
  '(id INTEGER PRIMARY KEY, plan, credit)',
  '(id INT PRIMARY KEY, plan, credit)',
  '(id INT PRIMARY KEY, plan, credit) WITHOUT ROWID',
  keyless,
];

export class BusyRun {
  /** The acknowledged changes. */
  events = [];
  mistakes = [];
  recreatedCount = 0;
  #nextId = 1000;

  constructor(seed) {
    this.seed = seed;
    this.name = `seed${seed}`;
    this.int = seededRandom(seed).int;
    this.shape = this.#pick(shapes);
    this.kind = this.#pick(['delete', 'delete', 'update', 'update', 'insert']);
    this.isLoop = this.int(0, 1) === 1;
    // In the other runs, clients add to any row's credit, but leave the mistake's values alone.
    this.isContended = this.int(0, 2) === 0;
    this.skips = this.int(0, 3) === 0;
  }

  /** Writes everything that precedes the undo. */
  async write(servers) {
    const options = { servers, database: this.name, connections: 1, timeoutMs: 600_000 };
    this.own = await connect(options);
    this.clients = [];
    while (this.clients.length < clientCount) this.clients.push(await connect(options));
    const setup = tables.flatMap((table) => [
      `CREATE TABLE ${table} ${this.shape}`,
      `INSERT INTO ${table} SELECT value, 'pro', 0 FROM generate_series(1, ${rowCount})`,
      ...kinds.map(
        (kind) =>
          `CREATE TRIGGER ${table}_${kind} BEFORE ${kind} ON ${table} BEGIN INSERT INTO serials VALUES (NULL); END`,
      ),
    ]);
    await this.own.exec(
      `BEGIN; CREATE TABLE serials (n INTEGER PRIMARY KEY AUTOINCREMENT); ${setup.join(';')}; COMMIT`,
    );
    await this.#burst(1);
    await this.#beside(() => this.#mistake(), 0);
    if (this.int(0, 4) === 0) await this.own.exec('VACUUM');
    await this.#burst(2);
  }

  /** Undoes the mistake as the manual says, and returns what became of it. */
  async undo(commits, command) {
    const commitOf = commits.flatMap((commit) =>
      Array(commit.tables.serials?.inserted ?? 0).fill(Number(commit.id)),
    );
    for (const event of this.events) event.commit = commitOf[event.serial - 1];
    const [first, last] = [this.mistakes[0].commit, this.mistakes.at(-1).commit];
    const isNarrowed = this.isLoop || this.kind === 'insert';
    const flags = isNarrowed ? ['--table', 'a', '--kind', this.kind] : [];
    const isInRange = ({ commit, kind, otherHalf, table }) =>
      table === 'a' &&
      (kind === this.kind || (otherHalf && this.kind === 'update')) &&
      commit >= first &&
      commit <= last;
    const selected = isNarrowed
      ? this.events.filter((one) => isInRange(one) && !this.#isMerged(one))
      : this.mistakes;
    if (this.skips) flags.push('--skip-conflicts', '--no-strict');
    const { code, err } = await this.#beside(() => command(`${first}..${last}`, flags), 300);
    await this.#burst(1);
    const isRefused = code !== 0 || /nothing was changed/.test(err);
    const verdict = isRefused ? 'refused' : /^skipped: /m.test(err) ? 'partly undone' : 'undone';
    const problems = await this.#problems(selected, verdict);
    if (isRefused && !/^(conflict|skipped): /m.test(err)) problems.push('the command failed');
    const isFree =
      !this.isContended && this.shape !== keyless && (!isNarrowed || this.kind === 'delete');
    if (isFree && verdict !== 'undone') problems.push('nothing conflicts with the undo');
    return { verdict, problems, err };
  }

  close() {
    for (const client of [this.own, ...this.clients]) client.close();
  }

  /** An update that shares a commit with its row's insert is listed as part of that insert. */
  #isMerged({ commit, kind, row, table }) {
    const isInsert = (one) =>
      one.kind === 'insert' &&
      one.commit === commit &&
      one.table === table &&
      one.row.id === row.id;
    return kind === 'update' && this.events.some(isInsert);
  }

  async #problems(selected, verdict) {
    const problems = [];
    this.events.sort((a, b) => a.serial - b.serial);
    for (const table of tables) {
      const rows = await this.own.query(`SELECT * FROM ${table}`);
      const events = this.events.filter((event) => event.table === table);
      const initial = Array.from({ length: rowCount }, (_, at) => at + 1);
      for (const id of new Set([
        ...initial,
        ...[...rows, ...events.map(({ row }) => row)].map((row) => row.id),
      ])) {
        const own = events.filter(({ row }) => row.id === id);
        const found = rows.filter((row) => row.id === id).map((row) => ({ ...row }));
        const reversible = own.filter((event) => selected.includes(event));
        if (!isExplained(id, own, reversible, verdict, found)) {
          problems.push(
            JSON.stringify({ table, found, own, selected: reversible.map(({ serial }) => serial) }),
          );
        }
      }
    }
    return problems;
  }

  async #mistake() {
    const ids = Array.from({ length: this.int(5, 8) }, (_, at) => 2 * at + 2);
    for (const some of this.isLoop ? ids.map((id) => [id]) : [ids]) {
      const sql = {
        delete: `DELETE FROM a WHERE id IN (${some})`,
        update: `UPDATE a SET plan = 'free' WHERE id IN (${some}) AND plan <> 'free'`,
        insert: `INSERT INTO a VALUES ${some.map((id) => `(${100 + id}, 'free', 0)`)}`,
      }[this.kind];
      this.mistakes.push(...(await this.#record(this.own, 'a', sql, 'plan')));
    }
  }

  /** Lets the clients write for as long as `work` takes, within a limit. */
  async #beside(work, maxPauseMs) {
    let isDone = false;
    const writing = this.clients.map(async (client) => {
      for (let left = maxPauseMs > 0 ? 3 : 10; left > 0 && !isDone; left--) {
        if (maxPauseMs > 0) await pause(this.int(0, (4 - left) ** 2 * maxPauseMs));
        await this.#step(client);
      }
    });
    const working = work().finally(() => {
      isDone = true;
    });
    return (await Promise.all([working, ...writing]))[0];
  }

  #burst(count) {
    return Promise.all(
      this.clients.map(async (client) => {
        for (let left = count; left > 0; left--) await this.#step(client);
      }),
    );
  }

  async #step(client) {
    const table = this.#pick(['a', 'a', 'a', 'b']);
    const run = (sql, column = undefined) => this.#record(client, table, sql, column);
    // Each row has one client that may recreate it or change its plan. The mistake hits even ids.
    const own = this.clients.indexOf(client) + 1 + clientCount * this.int(0, 5);
    const isFair = this.isContended && own > 4;
    const choice = this.int(0, isFair ? 14 : 9);
    if (choice < 6)
      return run(
        `UPDATE ${table} SET credit = credit + 1 WHERE id = ${this.int(1, rowCount / 2)}`,
        'credit',
      );
    if (choice < 8) return run(`INSERT INTO ${table} VALUES (${this.#nextId++}, 'new', 0)`);
    if (choice < 10) return run(`DELETE FROM ${table} WHERE id = ${isFair ? own : own | 1}`);
    // These leave a row as the mistake has left it, so that only its history shows them.
    if (choice === 10 || (choice === 11 && this.shape === keyless)) {
      for (const plan of ['gold', 'free']) {
        await run(
          `UPDATE ${table} SET plan = '${plan}' WHERE id = ${own} AND plan <> '${plan}'`,
          'plan',
        );
      }
      return undefined;
    }
    if (choice > 11) return this.#recreate(client, table, own, choice === 14);
    const [deleted] = await run(`DELETE FROM ${table} WHERE id = ${own}`);
    const { credit = 0, plan = 'new' } = deleted?.row ?? {};
    return run(
      `INSERT INTO ${table} SELECT ${own}, '${plan}', ${credit} WHERE ${own} NOT IN (SELECT id FROM ${table})`,
    );
  }

  /** Deletes a row and creates it again in one transaction, with the same rowid and plan. */
  async #recreate(client, table, id, changesCredit) {
    const rowid = this.shape.includes('WITHOUT') ? 'id' : 'rowid';
    await client.exec('BEGIN EXCLUSIVE');
    const [row] = await client.query(`SELECT ${rowid} AS r, * FROM ${table} WHERE id = ${id}`);
    if (row !== undefined) {
      const values = `${row.r}, ${id}, '${row.plan}', ${changesCredit ? 500 + row.credit : row.credit}`;
      const [deleted] = await this.#record(client, table, `DELETE FROM ${table} WHERE id = ${id}`);
      const [inserted] = await this.#record(
        client,
        table,
        `INSERT INTO ${table} (${rowid}, id, plan, credit) VALUES (${values})`,
      );
      [deleted.otherHalf, inserted.otherHalf] = [inserted.serial, deleted.serial];
      this.recreatedCount++;
    }
    await client.exec('COMMIT');
  }

  async #record(client, table, sql, column) {
    const rows = await client.query(`${sql} RETURNING *, (SELECT max(n) FROM serials) AS serial`);
    const kind = sql.slice(0, 6).toLowerCase();
    const events = rows.map(({ serial: _, ...row }, at) => ({
      table,
      kind,
      column,
      row,
      serial: rows[0].serial + at,
    }));
    this.events.push(...events);
    return events;
  }

  #pick(items) {
    return items[this.int(0, items.length - 1)];
  }
}

/**
 * Returns whether the rows with one id are what their acknowledged changes give without the reversed
 * ones. The undo may have come between any two of the changes that were made while it ran.
 */
function isExplained(id, events, selected, verdict, found) {
  // A replacement that is selected whole must be reversed whole.
  const suffixes = [...selected.map((_, at) => selected.slice(at)), []].filter((some) =>
    some.every((event) => hasOtherHalf(some, event) === hasOtherHalf(selected, event)),
  );
  const choices = { undone: [selected], refused: [[]], 'partly undone': suffixes }[verdict];
  const initial = id <= rowCount ? [{ id, plan: 'pro', credit: 0 }] : [];
  for (
    let at = events.filter(({ commit }) => commit !== undefined).length;
    at <= events.length;
    at++
  ) {
    if (replayed(initial, events.slice(0, at)) === undefined) return false;
    for (const reversed of choices) {
      const undone = without(initial, events.slice(0, at), reversed);
      if (undone && isDeepStrictEqual(replayed(undone, events.slice(at)), found)) return true;
    }
  }
  return false;
}

function hasOtherHalf(events, { otherHalf }) {
  return events.some(({ serial }) => serial === otherHalf);
}

/** Returns undefined if a client has seen other values than these changes give. */
function replayed(start, events) {
  let rows = start;
  for (const { column, kind, row } of events) {
    const changed = column === 'credit' ? { credit: rows[0]?.credit + 1 } : { plan: row.plan };
    const expected = kind === 'update' ? rows.map((one) => ({ ...one, ...changed })) : rows;
    if (!isDeepStrictEqual(expected, kind === 'insert' ? [] : [row])) return undefined;
    rows = kind === 'delete' ? [] : [row];
  }
  return rows;
}

/** Each insert creates a row of its own. Returns undefined if a change to keep has lost its row. */
function without(start, events, reversed) {
  const rows = [...start];
  for (const event of events) {
    const { column, kind, row } = event;
    const isKept = !reversed.includes(event);
    if (!isKept && hasOtherHalf(reversed, event)) continue;
    if (kind === 'insert') rows.push(isKept ? row : undefined);
    else if (isKept) {
      const last = rows.pop();
      if (last === undefined) return undefined;
      rows.push(kind === 'update' ? { ...last, [column]: row[column] } : undefined);
    }
  }
  return rows.filter(Boolean);
}

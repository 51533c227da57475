import { type Random, seededRandom } from '../../../src/base/random.ts';
import { type Doomed, doomedOf } from './doomed.ts';
import { pick, plain, query, type Statement, Statements } from './statements.ts';

/** Front ends whose sessions span multiple requests. */
const lasting = [
  'wire',
  'pipeline',
  'cursor',
  'client session',
  'client with one connection',
] as const;
/** Front ends that use a new session for each request. */
const passing = ['plain HTTP', 'client pool', 'dqlited sql'] as const;
export const frontEndNames = [...lasting, ...passing];
export type FrontEndName = (typeof frontEndNames)[number];

export type Fault = 'transfer' | 'kill';

/**
 * Returns the fault that a seed injects. Kills are slow, so they are rare, but an early seed has one,
 * because a run lasts until each kind has occurred.
 * @param transferPeriod must be odd, because a part of a run may have only the odd seeds
 */
export function faultOf(seed: number, transferPeriod: number): Fault | undefined {
  if (seed % 41 === 2) return 'kill';
  return seed % transferPeriod === 0 ? 'transfer' : undefined;
}

/** One request from one client. */
export interface Step {
  /** An index into `Program.clients`. */
  readonly client: number;
  readonly statements: readonly Statement[];
  /**
   * Whether this request runs alongside another client's open transaction, which may be holding the
   * write lock.
   */
  readonly isBeside?: boolean;
  /** Whether the session ends after this request. */
  readonly isLast?: boolean;
  /** A fault to inject into the leader, either before or after the request is sent. */
  readonly fault?: { readonly kind: Fault; readonly afterMs: number | 'before' };
}

/**
 * A group of related steps. If the client of the first step loses its transaction, it skips the
 * remaining steps, and at the end it rolls back any open transaction. At most one client therefore
 * wants the write lock at a time, and the responses have only one correct order.
 */
export type Block = readonly Step[];

export interface Program {
  readonly clients: readonly FrontEndName[];
  readonly schema: readonly Statement[];
  readonly blocks: readonly Block[];
  /**
   * Whether the database has reserved ids. Only one client writes at a time, so they must be the
   * ids that native SQLite chooses. `Race` covers transactions that overlap.
   */
  readonly reservesIds: boolean;
  /** A transaction that is certain to conflict. It runs before the block at index `before`. */
  readonly doomed: Doomed & { readonly before: number };
  readonly content: readonly Statement[];
  /**
   * False if the program uses FTS5, whose internal writes affect `last_insert_rowid()` and
   * `changes()` depending on when it flushes its buffer.
   */
  readonly hasCounters: boolean;
}

const blockCount = 10;

/** Generates a program deterministically from the seed. */
export function programOf(seed: number): Program {
  const reservesIds = seed % 3 === 0;
  const random = seededRandom(Math.imul(seed, 0x9e3779b1));
  const maker = new BlockMaker(random);
  const blocks = Array.from({ length: blockCount }, () => maker.block());
  const { schema, content, hasVirtualTables } = maker.statements;
  // Inject no faults for 30 consecutive seeds in every 100. The stretch has to be long because
  // seeds run concurrently on one cluster, where a fault affects them all. During such a stretch,
  // any lost session is a bug.
  const isCalm = seed % 100 >= 70;
  return {
    clients: maker.clients,
    schema,
    reservesIds,
    // Give the conflicting transaction to one of the first two clients, the only ones with
    // sessions. Run it near the end, because `last_insert_rowid()` and `changes()` cannot be
    // checked after it.
    doomed: {
      ...doomedOf(random, random.int(0, 1), reservesIds),
      before: random.int(blockCount - 3, blockCount - 1),
    },
    content,
    hasCounters: !hasVirtualTables,
    blocks: isCalm ? blocks : maker.disturbed(blocks, faultOf(seed, 5)),
  };
}

class BlockMaker {
  readonly statements: Statements;
  readonly clients: FrontEndName[];
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
    this.statements = new Statements(random);
    // Few programs use the command line, because it starts a process for each request.
    const third = this.#oneIn(12)
      ? 'dqlited sql'
      : pick(random, ['plain HTTP', 'plain HTTP', 'client pool'] as const);
    this.clients = [pick(random, lasting), pick(random, lasting), third];
  }

  block(): Block {
    const client = this.#random.int(0, this.clients.length - 1);
    const name = this.clients[client] as FrontEndName;
    if (name === 'client pool') return [{ client, statements: this.#ofPool() }];
    if (name === 'dqlited sql') return [{ client, statements: this.#ofCommandLine() }];
    if (name === 'plain HTTP') return [{ client, statements: this.#ofPlainHttp() }];
    const steps = this.#ofSession(client, name);
    return this.#oneIn(4)
      ? [...steps, { client, statements: [this.statements.read()], isLast: true }]
      : steps;
  }

  /** Adds a fault to some programs. A fault also affects the programs that run concurrently. */
  disturbed(blocks: readonly Block[], kind: Fault | undefined): readonly Block[] {
    if (kind === undefined) return blocks;
    const afterMs = this.#oneIn(3) ? 'before' : this.#random.int(0, 10);
    const steps = blocks.flat();
    const scripts = steps.filter(({ statements }) => statements.length > 2);
    const hit = pick(this.#random, scripts.length > 0 && afterMs !== 'before' ? scripts : steps);
    return blocks.map((block) =>
      block.map((step) => (step === hit ? { ...step, fault: { kind, afterMs } } : step)),
    );
  }

  #ofSession(client: number, name: FrontEndName): Step[] {
    const make = this.statements;
    const each = (statements: readonly Statement[]): Step[] =>
      statements.map((statement) => ({ client, statements: [statement] }));
    const isLibsql = name === 'pipeline' || name === 'cursor';
    if (make.hasVirtualTables && this.#oneIn(4)) {
      return this.#oneIn(2) ? each(make.alteration()) : this.#afterRollback(client);
    }
    const roll = this.#random.int(0, 99);
    if (roll < 25) return each(this.#some(1, 4, () => make.any()));
    if (roll < 55) return [{ client, statements: this.#script() }];
    if (roll < 58) return each(make.rebuild());
    if (roll < 66) return this.#snapshot(client);
    if (roll < 68 && name === 'pipeline') return each([make.largeAnswer()]);
    if (roll < 71 && isLibsql) {
      const begin = { sql: 'BEGIN TRANSACTION READONLY', nativeSql: 'BEGIN' };
      return each([begin, make.read(), { ...make.entry(), refusal: 'read' }, plain('COMMIT')]);
    }
    return each(this.#transaction()).flatMap((step, at) =>
      at > 0 && this.#oneIn(6) ? [this.#readBeside(client), step] : [step],
    );
  }

  /**
   * Tests snapshot isolation: a transaction reads, another client writes, and the transaction must
   * still see the old data.
   */
  #snapshot(client: number): Step[] {
    const make = this.statements;
    const own = (statement: Statement): Step => ({ client, statements: [statement] });
    const count = query('SELECT count(*) AS n FROM journal');
    return [
      own(plain('BEGIN')),
      own(count),
      { client: this.#other(client), statements: [make.entry()] },
      own(make.longRead()),
      own(this.#oneIn(2) ? make.entry() : make.read()),
      own(count),
      own(plain('COMMIT')),
    ];
  }

  /**
   * SQLite rolls back a transaction, another client writes, and the next transaction must see that
   * write.
   */
  #afterRollback(client: number): Step[] {
    const make = this.statements;
    const own = (statement: Statement): Step => ({ client, statements: [statement] });
    const begin = { sql: pick(this.#random, ['BEGIN', 'BEGIN CONCURRENT']), nativeSql: 'BEGIN' };
    return [
      own({ ...plain('PRAGMA query_only = OFF'), changesSession: true }),
      ...make.rolledBackBoxes().map(own),
      { client: this.#other(client), statements: [make.entry()] },
      ...[begin, query('SELECT count(*) AS n FROM journal'), plain('COMMIT')].map(own),
    ];
  }

  #readBeside(writer: number): Step {
    const client = this.#other(writer);
    const fits = this.clients[client] === 'client pool' ? isStateless : hasNoArgs;
    const [read] = this.#some(1, 1, () => this.statements.read(), fits);
    return { client, statements: [read as Statement], isBeside: true };
  }

  #transaction(fits = (_: Statement) => true): Statement[] {
    const make = this.statements;
    const body = this.#some(1, 5, () => (this.#oneIn(2) ? make.write() : make.any()), fits);
    if (this.#oneIn(3)) {
      const end = pick(this.#random, ['ROLLBACK TO inner_one', 'RELEASE inner_one']);
      body.splice(this.#random.int(0, body.length - 1), 0, plain('SAVEPOINT inner_one'));
      body.push(plain(end));
    }
    if (this.#oneIn(8)) body.unshift(plain('PRAGMA defer_foreign_keys = ON'));
    if (this.#oneIn(2)) {
      body.push(...[make.read()].filter(fits), ...this.#some(1, 1, () => make.long(), fits));
      body.push(...this.#some(0, 1, () => make.any(), fits));
    }
    const [begin, end] = pick(this.#random, [
      ['BEGIN', 'COMMIT'],
      ['BEGIN IMMEDIATE', 'COMMIT'],
      ['begin deferred transaction', 'END'],
      ['SAVEPOINT outer_one', 'RELEASE outer_one'],
      ['BEGIN', 'ROLLBACK'],
      ['BEGIN CONCURRENT', 'COMMIT'],
      ['begin concurrent transaction', 'END'],
    ] as const);
    // Native SQLite has no BEGIN CONCURRENT. A plain BEGIN is equivalent here, because no other
    // client writes in the meantime. `Race` covers transactions that overlap.
    const nativeSql = begin.replace(/ concurrent/i, '');
    return [{ sql: begin, nativeSql }, ...body, plain(end)];
  }

  /**
   * Generates the statements of one request. Half of the time, it uses only statements without
   * parameters or result rows, so that they can be sent as a single string.
   */
  #script(fits = this.#oneIn(2) ? isText : () => true): Statement[] {
    const make = this.statements;
    const loose = (max: number) => this.#some(0, max, () => make.any(), fits);
    const setting = this.#oneIn(3) ? [make.setting()] : [];
    const roll = this.#random.int(0, 9);
    if (roll < 2) return [...loose(1), ...make.rebuild(), ...loose(1)];
    if (roll < 7) return [...setting, ...loose(2), ...this.#transaction(fits), ...loose(2)];
    return [
      ...setting,
      ...this.#some(1, 4, () => make.any(), fits),
      ...this.#some(0, 1, () => make.long(), fits),
    ];
  }

  #ofPlainHttp(): Statement[] {
    const make = this.statements;
    const roll = this.#random.int(0, 39);
    if (roll < 1) return [make.largeAnswer()];
    if (roll < 3) return [plain(pick(this.#random, ['BEGIN', 'SAVEPOINT open_one'])), make.entry()];
    return roll < 18 ? [make.any()] : this.#script();
  }

  #ofCommandLine(): Statement[] {
    return this.#script(hasNoArgs);
  }

  #ofPool(): Statement[] {
    const fits = (statement: Statement) =>
      isStateless(statement) && !statement.sql.startsWith('PRAGMA');
    return this.#some(
      1,
      4,
      () => (this.#oneIn(6) ? this.statements.long() : this.statements.any()),
      fits,
    );
  }

  #some(
    min: number,
    max: number,
    make: () => Statement,
    fits = (_: Statement) => true,
  ): Statement[] {
    const found: Statement[] = [];
    for (const count = this.#random.int(min, max); found.length < count; ) {
      const statement = make();
      if (fits(statement)) found.push(statement);
    }
    return found;
  }

  #other(client: number): number {
    const { length } = this.clients;
    return (client + this.#random.int(1, length - 1)) % length;
  }

  #oneIn(count: number): boolean {
    return this.#random.int(1, count) === 1;
  }
}

export function hasNoArgs({ sql, args = [] }: Statement): boolean {
  return args.length === 0 && !sql.includes('?');
}

/**
 * Returns whether the statement can be part of a multi-statement string, which allows neither
 * parameters nor result rows.
 */
export function isText(statement: Statement): boolean {
  return hasNoArgs(statement) && statement.hasRows !== true;
}

/**
 * Returns whether the statement is safe in a pool, which may run each call on a different
 * connection.
 */
function isStateless({ changesSession, usesCounters }: Statement): boolean {
  return changesSession !== true && usesCounters !== true;
}

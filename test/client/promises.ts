import { connect, type Database, libsqlClient } from '../../src/client/index.ts';
import { Ledger } from './ledger.ts';

/** A workload that runs while leaders are killed. */
export interface Work {
  /** Performs one step. Called repeatedly, one call at a time. */
  readonly step: () => Promise<void>;
  /**
   * Returns a description of each violation of the documented guarantee that this workload relies
   * on.
   */
  readonly mistakes: () => Promise<string[]>;
  /** Summarizes the work done, for the report. */
  readonly done: () => string;
}

type Open = (options?: object) => Promise<Database>;

/** Creates a workload that writes numbers to its own table, which has no constraints. */
async function writing(
  open: Open,
  table: string,
  write: (database: Database, insert: string, number: number) => Promise<unknown>,
  { each = 1, mayDoubt = true, options = {} } = {},
): Promise<Work> {
  const database = await open(options);
  await database.exec(`CREATE TABLE ${table} (number)`);
  const ledger = new Ledger();
  return {
    step: () =>
      ledger.write((number) => write(database, `INSERT INTO ${table} VALUES (?)`, number)),
    mistakes: async () => {
      const rows = await database.query<{ number: number }>(`SELECT number FROM ${table}`);
      const mistakes = ledger.mistakes(
        rows.map(({ number }) => number),
        each,
      );
      if (!mayDoubt && ledger.inDoubt > 0) mistakes.push(`${ledger.inDoubt} writes are in doubt`);
      return mistakes;
    },
    done: () => `${ledger.acknowledged} writes, ${ledger.inDoubt} in doubt`,
  };
}

/** Creates a workload that reads, and collects any wrong results. */
function reading(read: () => Promise<string | undefined>): Work {
  const mistakes: string[] = [];
  let responses = 0;
  return {
    step: async () => {
      const mistake = await read().catch((error) => String(error));
      if (mistake === undefined) responses++;
      else mistakes.push(mistake);
    },
    mistakes: async () => mistakes,
    done: () => `${responses} answers`,
  };
}

/** Enough rows to fill several protocol messages. */
const rowCount = 200;
const numbers = `WITH RECURSIVE n(v) AS (VALUES (1) UNION ALL SELECT v + 1 FROM n WHERE v < ${rowCount})
  SELECT v, hex(zeroblob(100)) AS filler FROM n`;

/**
 * The guarantees that docs/guides/client.md and docs/guides/drizzle.md make about the loss of a leader. Each is
 * quoted verbatim and paired with a workload that relies on it.
 */
export const promises: { readonly [sentence: string]: (open: Open) => Promise<Work> } = {
  'The client never retries a request that may have been executed': (open) =>
    writing(open, 'singles', (database, insert, number) => database.exec(insert, [number])),

  'Nor does it retry an `exec` with several statements': (open) =>
    writing(open, 'several', (database, insert, number) =>
      database.exec(`BEGIN; ${insert.replace('?', `${number}`)}; COMMIT`),
    ),

  'a transaction whose COMMIT was not sent': (open) =>
    writing(
      open,
      'pairs',
      (database, insert, number) =>
        database.transaction(async (tx) => {
          await tx.exec(insert, [number]);
          await tx.exec(insert, [number]);
        }),
      { each: 2 },
    ),

  'or pass `{ repeat: false }` to make the transaction fail instead': async (open) => {
    let runs = 0;
    let calls = 0;
    const work = await writing(open, 'once', (database, insert, number) => {
      calls++;
      const run = async (tx: { exec: Database['exec'] }) => {
        runs++;
        await tx.exec(insert, [number]);
      };
      return database.transaction(run, { repeat: false });
    });
    const mistakes = async () => [
      ...(await work.mistakes()),
      ...(runs > calls ? [`${runs} runs of ${calls} transactions`] : []),
    ];
    return { ...work, mistakes };
  },

  'It runs one call at a time and never retries a call': (open) =>
    writing(
      open,
      'sessions',
      (database, insert, number) =>
        database.session(async (session) => {
          await session.exec('BEGIN IMMEDIATE');
          await session.exec(insert, [number]);
          await session.exec(insert, [number]);
          await session.exec('COMMIT');
        }),
      { each: 2 },
    ),

  'the client makes that check for you': (open) =>
    writing(
      open,
      'exact',
      (database, insert, number) =>
        number % 2 === 0
          ? database.exec(insert, [number])
          : database.transaction((tx) => tx.exec(insert, [number])),
      { mayDoubt: false, options: { exactlyOnce: true } },
    ),

  'a read-only query that has not returned a row yet': async (open) => {
    const database = await open();
    const prepared = database.prepare<{ v: number }>('SELECT ? AS v');
    let asked = 0;
    return reading(async () => {
      const wanted = ++asked;
      const query =
        asked % 2 === 0 ? prepared.query([wanted]) : database.query('SELECT ?', [wanted]);
      const response = await query.value();
      return response === wanted ? undefined : `${response} instead of ${wanted}`;
    });
  },

  'stream the rows one at a time': async (open) => {
    const database = await open();
    return reading(async () => {
      let last = 0;
      try {
        for await (const { v } of database.query<{ v: number }>(numbers)) {
          if (v !== last + 1) return `row ${v} after row ${last}`;
          last = v;
        }
      } catch (error) {
        // The client cannot retry a query once it has delivered rows, so an error is a violation
        // only if no row had arrived yet.
        return last > 0 ? undefined : String(error);
      }
      return last === rowCount ? undefined : `${last} rows without an error`;
    });
  },

  'a query sees every write that was acknowledged before the query began': async (open) => {
    const writer = await open({ exactlyOnce: true });
    const reader = await open({ readFrom: 'all' });
    await writer.exec('CREATE TABLE seen (number)');
    let written = 0;
    return reading(async () => {
      await writer.exec('INSERT INTO seen VALUES (?)', [++written]);
      const seen = await reader.query('SELECT max(number) FROM seen').value();
      return seen === written ? undefined : `${seen} instead of ${written}`;
    });
  },

  'A query outside a transaction is retried on the new leader': async (open) => {
    const client = libsqlClient(await open());
    return reading(async () => {
      const { rows } = await client.execute('SELECT 1 AS one');
      return rows[0]?.[0] === 1 ? undefined : 'no row';
    });
  },

  "If the leader is lost before a transaction's COMMIT, the error's `retryable` property is true": (
    open,
  ) =>
    writing(open, 'drizzles', async (database, insert, number) => {
      const transaction = await libsqlClient(database).transaction('write');
      try {
        await transaction.execute([insert, [number]]);
      } catch (error) {
        await transaction.rollback();
        throw error;
      }
      await transaction.commit();
    }),
};

/**
 * Returns a function that connects clients as an application would. They are all closed at the end.
 */
export function opener(servers: readonly string[], onEnd: (close: () => void) => void): Open {
  return async (options = {}) => {
    const database = await connect({ servers, database: 'app', timeoutMs: 60_000, ...options });
    onEnd(() => database.close());
    return database;
  };
}

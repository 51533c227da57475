import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Link, Statement } from './links.ts';
import { itemsTable } from './orms.ts';
import type { Site } from './site.ts';

const rowCount = 100_000;
const clientCount = 16;

export interface Outcomes {
  readonly commitsPerSecond: number;
  readonly failedShare: number;
}

/**
 * Prepares 16 clients whose transactions read three rows, insert one and update one, with 1 ms
 * between statements. A transaction that finds the database locked is rolled back and counted.
 */
export async function contendingClients(site: Site) {
  const database = await site.create({ tables: itemsTable(rowCount) });
  const links = await Promise.all(Array.from({ length: clientCount }, () => site.link(database)));
  return {
    async measure(begin: string, ms: number): Promise<Outcomes> {
      const startedAt = performance.now();
      const outcomes: boolean[] = [];
      const work = async (link: Link): Promise<void> => {
        while (performance.now() < startedAt + ms) outcomes.push(await commits(link, begin));
      };
      await Promise.all(links.map(work));
      const committed = outcomes.filter(Boolean).length;
      return {
        commitsPerSecond: (committed * 1000) / (performance.now() - startedAt),
        failedShare: 1 - committed / outcomes.length,
      };
    },
    close: () => Promise.all(links.map((link) => link.close())),
  };
}

async function commits(link: Link, begin: string): Promise<boolean> {
  const ids = [0, 1, 2].map(() => randomInt(rowCount) + 1);
  const statements: Statement[] = [
    { sql: begin },
    ...ids.map((id) => ({ sql: 'SELECT amount FROM items WHERE id = ?', args: [id] })),
    { sql: "INSERT INTO items (amount, note) VALUES (0, 'new')" },
    { sql: 'UPDATE items SET amount = amount + 1 WHERE id = ?', args: ids.slice(0, 1) },
  ];
  try {
    for (const statement of statements) {
      await link.run(statement);
      await sleep(1);
    }
    await link.run({ sql: 'COMMIT' });
    return true;
  } catch (error) {
    if (!String(error).includes('database is locked')) throw error;
    await link.run({ sql: 'ROLLBACK' });
    return false;
  }
}

import { setTimeout as sleep } from 'node:timers/promises';
import { conflictCode } from '../../src/base/error-table.ts';
import { SqlConnection, WireFailure } from './sql-connection.ts';

/**
 * Has clients repeat a list of statements, with a pause after each as in an application server.
 * They start over after a conflict. Any other error fails the test.
 */
export function repeatStatements(
  port: number,
  database: string,
  statementsOf: (client: number) => readonly string[],
  { clients = 16, pauseMs = 20 } = {},
) {
  let [isOver, rounds] = [false, 0];
  const running = Array.from({ length: clients }, async (_, client) => {
    const connection = await SqlConnection.open(port, database);
    while (!isOver) {
      try {
        for (const sql of statementsOf(client)) {
          await connection.exec(sql);
          await sleep(pauseMs);
        }
        rounds++;
      } catch (error) {
        if (!(error instanceof WireFailure && error.code === conflictCode)) throw error;
        await connection.exec('ROLLBACK');
      }
    }
    connection.close();
  });
  return {
    rounds: () => rounds,
    stop: async (): Promise<void> => {
      isOver = true;
      await Promise.all(running);
    },
  };
}

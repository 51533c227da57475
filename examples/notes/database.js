// The application's database: a three-server cluster that survives the loss of any one server.
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/libsql';
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';

const servers = (process.env.SERVERS ?? '127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003').split(',');
let present = 0;

/** Sends a request to the server that has answered last, or to the next one when there is no connection. */
async function fetchFromAny(request) {
  for (let attempt = 1; ; attempt++) {
    const url = new URL(request.url);
    url.host = servers[present];
    try {
      return await fetch(url, {
        method: request.method,
        headers: request.headers,
        body: request.method === 'GET' ? undefined : await request.clone().text(),
      });
    } catch (error) {
      present = (present + 1) % servers.length;
      // A refused connection means that nothing was sent. After any other error, the server may
      // have executed the request.
      if (error.cause?.code !== 'ECONNREFUSED' || attempt >= servers.length) throw error;
    }
  }
}

export const database = drizzle({
  connection: { url: `http://${servers[0]}/notes/`, fetch: fetchFromAny },
});

export const notes = sqliteTable('notes', {
  /** The application makes the id, so that a write can be sent again: see `safely`. */
  id: text().primaryKey(),
  text: text().notNull(),
  at: integer({ mode: 'timestamp_ms' }).notNull(),
});

await safely(() =>
  database.run(sql`
    CREATE TABLE IF NOT EXISTS notes (id TEXT PRIMARY KEY, text TEXT NOT NULL, at INTEGER NOT NULL)
  `),
);

/**
 * Runs a query again when a server was lost before its answer came. Only for queries that may run twice: reads, and writes that
 * have no effect the second time.
 */
export async function safely(run) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await run();
    } catch (error) {
      if (attempt === 5 || !wasLost(error)) throw error;
    }
  }
}

/** The connection or the leader was lost while the query ran. */
function wasLost(error) {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause.code === 'OUTCOME_UNKNOWN' || cause.message === 'fetch failed') return true;
  }
  return false;
}

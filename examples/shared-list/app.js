// A list shared by all browsers. The app has no code to broadcast writes. The live query delivers
// them, including writes from other programs.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { connect, SqlError, sql } from 'dqlited';

const servers = (process.env.SERVERS ?? '127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003').split(',');
const port = Number(process.env.PORT ?? 3000);
const page = readFileSync(new URL('index.html', import.meta.url));

// With `exactlyOnce`, a write succeeds even if the leader dies while it is in flight.
const database = await connect({ servers, database: 'list', exactlyOnce: true });
await database.exec(`CREATE TABLE IF NOT EXISTS items (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  text TEXT NOT NULL CHECK (length(text) BETWEEN 1 AND 200),
  done INTEGER NOT NULL DEFAULT 0
)`);

/**
 * Streams the list to one browser, and resends it whenever it changes. The servers run identical
 * queries only once.
 */
async function sendItems(response) {
  const left = new AbortController();
  response.on('close', () => left.abort());
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  const query = sql`SELECT id, text, done FROM items ORDER BY id DESC LIMIT 500`;
  for await (const items of database.live(query, [], { signal: left.signal })) {
    // Wait for a slow browser. Intermediate results are then skipped, but the latest always
    // arrives.
    await new Promise((sent) => response.write(`data: ${JSON.stringify(items)}\n\n`, sent));
  }
}

/** The changes that a browser may request. */
const changes = new Map([
  ['/add', ({ text }) => sql`INSERT INTO items (text) VALUES (${String(text ?? '')})`],
  [
    '/mark',
    ({ done, id }) => sql`UPDATE items SET done = ${done === true} WHERE id = ${Number(id)}`,
  ],
  ['/remove', ({ id }) => sql`DELETE FROM items WHERE id = ${Number(id)}`],
]);

async function answer(request, response) {
  const { headers, method, url } = request;
  if (url === '/') return response.writeHead(200, { 'content-type': 'text/html' }).end(page);
  if (url === '/items') return sendItems(response);
  if (method !== 'POST' || !changes.has(url)) return response.writeHead(404).end();
  // Requiring JSON prevents cross-site requests, because other origins cannot send this content
  // type.
  const isJson = headers['content-type'] === 'application/json';
  if (!isJson || !(headers['content-length'] < 4096)) return response.writeHead(400).end();
  await database.exec(changes.get(url)((await json(request)) ?? {}));
  return response.writeHead(204).end();
}

createServer((request, response) => {
  answer(request, response).catch((error) => {
    if (error.code !== 'aborted') console.error(error.message);
    // The browser reconnects automatically when its event stream ends.
    if (response.headersSent) response.end();
    else
      response
        .writeHead(error instanceof SqlError || error instanceof SyntaxError ? 400 : 503)
        .end();
  });
}).listen(port, 'localhost', () => console.log(`Open http://localhost:${port} in two browsers.`));

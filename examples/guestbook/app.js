// A guest book with an embedded database. Start three instances to form a cluster that survives the
// loss of any one.
import { createServer } from 'node:http';
import { sql } from 'dqlited';
import { startServer } from 'dqlited/server';

const number = Number(process.argv[2] ?? 1);
const cluster = (process.env.CLUSTER ?? '127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003').split(',');
const port = Number(process.env.PORT ?? 3000 + number);

console.log('Waiting for the other two.');
const server = await startServer({
  address: cluster[number - 1],
  cluster,
  dataDir: process.env.DATA ?? `data/${number}`,
  // All three run on one machine, so a failed leader can be detected sooner than by default.
  networkLatency: 50,
});
server.on('leader', (address) => console.log(`leader: ${address ?? 'none'}`));

const database = await server.connect('guestbook');
await database.exec(`
  CREATE TABLE IF NOT EXISTS entries (id TEXT PRIMARY KEY, name TEXT NOT NULL, at INTEGER NOT NULL)
`);

async function page() {
  const entries = await database.query('SELECT name, at FROM entries ORDER BY at DESC LIMIT 100');
  const items = entries.map(
    ({ at, name }) => `<li>${escaped(name)} <small>${new Date(at).toLocaleString()}</small></li>`,
  );
  return `<!doctype html>
    <meta name="viewport" content="width=device-width"><title>Guest book</title>
    <style>body { font: 1.1rem system-ui; max-width: 40rem; margin: 3rem auto } small { color: gray }</style>
    <h1>Guest book</h1>
    <p>You talk to application ${number}. ${server.leader ?? 'No server'} leads.</p>
    <form method="post">
      <input type="hidden" name="id" value="${crypto.randomUUID()}">
      <input name="name" placeholder="Your name" required autofocus> <button>Sign</button>
    </form>
    <ul>${items.join('')}</ul>`;
}

/** The page makes the id. So a form that was sent twice, or whose answer was lost, adds one entry. */
async function sign(form) {
  const [id, name] = [form.get('id'), form.get('name')];
  await database.exec(
    sql`INSERT INTO entries VALUES (${id}, ${name}, ${Date.now()}) ON CONFLICT DO NOTHING`,
  );
}

function escaped(text) {
  return text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

const web = createServer(async (request, response) => {
  try {
    if (request.method === 'POST') {
      await sign(new URLSearchParams((await request.toArray()).join('')));
      response.writeHead(303, { location: '/' }).end();
    } else {
      response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(await page());
    }
  } catch (error) {
    console.error(error);
    response.writeHead(500).end('Something went wrong. Try again.');
  }
});
web.listen(port, () => console.log(`http://localhost:${port}`));

// The application handles signals itself. It finishes its own work first, and then stops the
// server.
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => {
    web.close(async () => {
      database.close();
      await server.stop();
    });
    web.closeIdleConnections();
  });
}

// A simple notes app. Try killing database servers while you use it.
import { createServer } from 'node:http';
import { desc } from 'drizzle-orm';
import { database, notes, safely } from './database.js';

const port = Number(process.env.PORT ?? 3000);

async function addNote(form) {
  const note = { id: form.get('id'), text: form.get('text'), at: new Date() };
  // If the note already exists, an earlier attempt inserted it, so retrying is safe.
  await safely(() => database.insert(notes).values(note).onConflictDoNothing());
}

async function page() {
  const latest = () => database.select().from(notes).orderBy(desc(notes.at)).limit(100);
  const rows = await safely(latest);
  const items = rows.map(
    ({ at, text }) => `<li>${escaped(text)} <small>${at.toLocaleString()}</small></li>`,
  );
  return `<!doctype html>
    <meta name="viewport" content="width=device-width"><title>Notes</title>
    <style>body { font: 1.1rem system-ui; max-width: 40rem; margin: 3rem auto } small { color: gray }</style>
    <h1>Notes</h1>
    <form method="post">
      <input type="hidden" name="id" value="${crypto.randomUUID()}">
      <input name="text" required autofocus> <button>Add</button>
    </form>
    <ul>${items.join('')}</ul>`;
}

function escaped(text) {
  return text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

createServer(async (request, response) => {
  try {
    if (request.method === 'POST') {
      await addNote(new URLSearchParams((await request.toArray()).join('')));
      response.writeHead(303, { location: '/' }).end();
    } else {
      response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(await page());
    }
  } catch (error) {
    console.error(error);
    response.writeHead(500).end('Something went wrong. Try again.');
  }
}).listen(port, () => console.log(`http://localhost:${port}`));

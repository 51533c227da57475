// Runs a job with LangChain's vector store on the database at a URL, and prints its results.
import { LibSQLVectorStore } from '@langchain/community/vectorstores/libsql';
import { createClient } from '@libsql/client';

// No two places have the same distance from a query, and every sum of their elements is exact.
const vectors = {
  west: [-8, 1, 0],
  south: [0.5, -7, 1],
  north: [1, 9, 2],
  'north-east': [5, 4, 0.25],
  east: [8, 0.5, 1],
  'south-east': [6, -3, 0],
  sunrise: [7, 1, 0],
};
const embeddings = {
  embedQuery: async (text) => vectors[text],
  embedDocuments: async (texts) => texts.map((text) => vectors[text]),
};

const db = createClient({ url: process.argv[2] });
await db.batch([
  'CREATE TABLE places (id INTEGER PRIMARY KEY AUTOINCREMENT, content TEXT, metadata TEXT, embedding F32_BLOB(3))',
  'CREATE INDEX idx_places_embedding ON places (libsql_vector_idx(embedding))',
]);
const store = new LibSQLVectorStore(embeddings, { db, table: 'places' });
const add = (...names) =>
  store.addDocuments(
    names.map((name) => ({ pageContent: name, metadata: { letters: name.length } })),
  );
const search = async (k, filter) =>
  (await store.similaritySearchWithScore('sunrise', k, filter)).map(([document, distance]) => ({
    ...document,
    distance,
  }));

const ids = await add('west', 'south', 'north', 'north-east', 'east');
const results = {
  ids,
  nearest: await search(2),
  all: await search(50),
  filtered: await search(4, { letters: { operator: '<', value: 6 } }),
  retrieved: await store.asRetriever(3).invoke('north'),
  refused: await store
    .addVectors([[1, 2]], [{ pageContent: 'flat', metadata: {} }])
    .catch(() => 'refused'),
};
await store.delete({ ids: [ids[4]] });
results.laterIds = await add('south-east');
results.later = await search(2);
await store.delete({ deleteAll: true });
results.emptied = await search(2);
db.close();
process.stdout.write(JSON.stringify(results));

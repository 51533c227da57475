// Runs a job with Mastra's vector store on the database at a URL, and prints its results.
import { LibSQLVector } from '@mastra/libsql';

// No two places have the same distance from the query, and every sum of their elements is exact.
const places = {
  west: [-8, 1, 0],
  south: [0.5, -7, 1],
  north: [1, 9, 2],
  'north-east': [5, 4, 0.25],
  east: [8, 0.5, 1],
};
const indexName = 'places';
const open = () => new LibSQLVector({ id: 'job', url: process.argv[2] });

const writer = open();
await writer.createIndex({ indexName, dimension: 3 });
const ids = await writer.upsert({
  indexName,
  ids: Object.keys(places),
  vectors: Object.values(places),
  metadata: Object.keys(places).map((name) => ({ letters: name.length, parts: name.split('-') })),
});
// A second store finds the existing index when it starts.
const store = open();
const search = (more) => store.query({ indexName, queryVector: [7, 1, 0], topK: 2, ...more });
const results = {
  ids,
  nearest: await search(),
  all: await search({ topK: 50, includeVector: true }),
  filtered: await search({ filter: { letters: { $lt: 6 } } }),
  inList: await search({ filter: { parts: { $in: ['north'] } } }),
  close: await search({ topK: 50, minScore: 0.5 }),
  refused: await store.upsert({ indexName, vectors: [[1, 2]] }).catch(() => 'refused'),
};
await store.deleteVector({ indexName, id: 'east' });
await store.updateVector({ indexName, id: 'south', update: { vector: [6, -3, 0] } });
results.later = await search();
results.described = await store.describeIndex({ indexName });
await store.truncateIndex({ indexName });
results.emptied = await search();
await store.deleteIndex({ indexName });
process.stdout.write(JSON.stringify(results), () => process.exit(0));

// Exercises Mastra's vector store. Halfway through, it prints a line and waits for input, so that
// the test can kill the leader.
import { once } from 'node:events';
import { LibSQLVector } from '@mastra/libsql';

const [url, authToken] = process.argv.slice(2);
const store = new LibSQLVector({ id: 'test', url, authToken });
const indexName = 'points';
const vectorAt = (degrees) => [
  Math.cos((degrees * Math.PI) / 180),
  Math.sin((degrees * Math.PI) / 180),
  0,
];

function upsert(angles) {
  const metadata = angles.map((angle) => ({ isEven: angle % 2 === 0 }));
  return store.upsert({
    indexName,
    ids: angles.map(String),
    vectors: angles.map(vectorAt),
    metadata,
  });
}

async function nearest(more) {
  const found = await store.query({ indexName, queryVector: vectorAt(41), topK: 3, ...more });
  return found.map(({ id }) => id);
}

await store.createIndex({ indexName, dimension: 3 });
await upsert([0, 20, 45, 90]);
process.stdout.write('half\n');
await once(process.stdin, 'data');
// The test has just killed the leader. Start with a read, which is safe to retry, because a write
// sent during the failover could end with an unknown outcome.
const before = await nearest();
await upsert([40, 55, 170]);
await store.deleteVector({ indexName, id: '20' });
const [first] = await store.query({
  indexName,
  queryVector: vectorAt(0),
  topK: 1,
  includeVector: true,
});
const result = {
  before,
  after: await nearest(),
  even: await nearest({ filter: { isEven: true } }),
  vector: first.vector,
  index: await store.describeIndex({ indexName }),
  refusal: await store.upsert({ indexName, vectors: [[1, 2]] }).catch((error) => error.message),
};
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0));

/**
 * Starts Payload, which pushes its schema to the database whose URL is the first argument. The
 * second argument is a column default, which SQLite can change only by rebuilding the table.
 */
import { sqliteAdapter } from '@payloadcms/db-sqlite';
import { buildConfig, getPayload } from 'payload';

const [url, defaultValue] = process.argv.slice(2);
const fields = [
  { name: 'title', type: 'text', defaultValue },
  { name: 'tags', type: 'array', fields: [{ name: 'tag', type: 'text' }] },
];
const config = buildConfig({
  secret: 'a test',
  telemetry: false,
  typescript: { autoGenerate: false },
  db: sqliteAdapter({ client: { url }, push: true }),
  collections: [{ slug: 'posts', timestamps: false, fields }],
});
await getPayload({ config });
process.exit(0);

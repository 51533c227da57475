import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { Copy } from '../diff/copy.ts';
import { Follower } from './follower.ts';
import { command } from './subscriber.ts';

/** Parses JSON with integers as bigints and floats as numbers, as `Copy` expects. */
function parseExactly(text) {
  const marked = text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/g, (token) =>
    /^-?\d+$/.test(token) ? `{"#":"${token}"}` : token,
  );
  return JSON.parse(marked, (_, value) => (value?.['#'] ? BigInt(value['#']) : value));
}

function changeOf(event) {
  if ('sql' in event) {
    const { addedColumns = {}, renamedColumns = {} } = event;
    return {
      ...event,
      addedColumns: Object.entries(addedColumns),
      renamedColumns: Object.entries(renamedColumns),
    };
  }
  return {
    ...event,
    columns: Object.keys(event.new ?? event.old),
    keyColumns: Object.keys(event.key),
    key: Object.values(event.key),
    old: event.old && Object.values(event.old),
    new: event.new && Object.values(event.new),
  };
}

/**
 * Maintains a copy of a database by applying its change feed, in the default format. `Copy` rejects
 * a change whose old row differs from the row in the copy, so a missed or duplicated change fails
 * immediately.
 */
export class Rebuilder extends Follower {
  copy = new Copy();
  changes = 0;

  constructor(database, addresses, random) {
    super(database, addresses, random, {}, (lines) => {
      for (const event of lines.flatMap((line) => parseExactly(line).changes)) {
        this.copy.apply(changeOf(event));
        this.changes++;
      }
    });
  }

  /** Throws unless the copy matches what native SQLite reads from a dump. */
  async check(address, directory) {
    const file = join(directory, `${this.database}.db`);
    await command(address, 'dump', this.database, file);
    const script = [join(import.meta.dirname, '../diff/native.py'), directory, file, 'base64'];
    const content = JSON.parse(execFileSync('python3', script, { maxBuffer: 1 << 29 }));
    const { sqlite_sequence, ...tables } = content.tables;
    this.copy.check({ ...content, tables });
  }
}

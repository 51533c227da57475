import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ScriptItem } from './script-reader.ts';

/** Reading pauses when this much SQL is waiting. */
const maxWaitingBytes = 256 * 1024;
/** With less SQL in a chunk, parsing takes too little time to be worth reading ahead. */
const minBulkBytes = 2048;

/**
 * Parses a script's chunks while the server runs the ones before, and yields all the items that are
 * ready. An error is thrown only after the items that precede it. If the caller stops early, a read
 * of `chunks` may still be pending.
 */
export async function* readAhead<Item extends ScriptItem>(
  chunks: AsyncGenerator<readonly Item[]>,
): AsyncGenerator<Item[]> {
  let waiting: (readonly Item[])[] = [];
  let waitingBytes = 0;
  let isBulk = false;
  /** Stays set after the last chunk, and after an error. */
  let reading: Promise<void> | undefined;
  const read = (): Promise<void> => {
    // The turn lets a request leave, and its response arrive.
    reading ??= nextTurn().then(async () => {
      const next = await chunks.next();
      if (next.done) return;
      reading = undefined;
      waiting.push(next.value);
      let bytes = 0;
      let hasCommand = false;
      for (const item of next.value) {
        if ('sql' in item) bytes += item.sql.length;
        else hasCommand = true;
      }
      waitingBytes += bytes;
      // A dot command may read the same input, so it goes first.
      isBulk = bytes >= minBulkBytes && !hasCommand;
      readOn();
    });
    return reading;
  };
  const readOn = (): void => {
    if (isBulk && waitingBytes < maxWaitingBytes) read().catch(() => {});
  };
  try {
    for (;;) {
      if (waiting.length === 0) await read();
      if (waiting.length === 0) return;
      const items = ([] as Item[]).concat(...waiting);
      waiting = [];
      waitingBytes = 0;
      readOn();
      yield items;
    }
  } finally {
    chunks.return(undefined).catch(() => {});
  }
}

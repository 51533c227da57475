import { PassThrough } from 'node:stream';
import { SerialQueue } from '../../../../base/serial-queue.ts';
import { enclosed, joined, type Text } from '../../../../formats/long-text.ts';
import type { ClientSession } from '../../../forwarding/client-session.ts';
import type { HeldMemory } from '../../held-memory.ts';
import { HttpError } from '../../http-error.ts';
import { ResponseSize } from '../../sql/response-size.ts';
import type { Step } from '../batch.ts';
import { CursorLines } from '../cursor.ts';
import type { LibsqlDependencies } from '../libsql-routes.ts';

/**
 * A cursor on a WebSocket. The batch produces the same lines as an HTTP cursor, and runs only as
 * fast as the client fetches them.
 */
export class FetchedCursor {
  readonly #pipe = new PassThrough({ encoding: 'utf8' });
  readonly #pieces: AsyncIterator<string> = this.#pipe[Symbol.asyncIterator]();
  readonly #lines: CursorLines;
  /** The complete entries that have not been fetched yet. */
  #entries: string[] = [];
  /** The incomplete start of the next entry. */
  #rest = '';
  #hasEnded = false;
  readonly #fetches = new SerialQueue();

  constructor(
    session: ClientSession,
    memory: HeldMemory,
    { extendedCodes, maxResponseBytes }: LibsqlDependencies,
  ) {
    const size = new ResponseSize(maxResponseBytes, memory);
    this.#lines = new CursorLines(this.#pipe, session, {
      firstLine: undefined,
      extendedCodes,
      maxResponseBytes,
      size,
    });
  }

  async run(steps: readonly Step[]): Promise<void> {
    await this.#lines.runAll(steps);
    this.#lines.end();
  }

  /**
   * Returns a response with the next entries. Concurrent calls are served in order.
   * @param memory accounts for the response
   */
  fetch(maxCount: number, memory: HeldMemory): Promise<Text> {
    const response = this.#fetches.run(() => this.#next(maxCount, memory));
    response.catch(() => this.abort());
    return response;
  }

  /** Waits for pending fetches, and then lets the rest of the batch run, skipping its reads. */
  async close(): Promise<void> {
    await this.#fetches.idle();
    this.abort();
  }

  /** Like `close`, but takes effect immediately. Later fetches fail. */
  abort(): void {
    this.#pipe.destroy();
  }

  async #next(maxCount: number, memory: HeldMemory): Promise<Text> {
    while (this.#entries.length === 0 && !this.#hasEnded) {
      const { done, value } = await this.#pieces.next().catch(() => {
        throw wasCut();
      });
      if (done === true) {
        if (!this.#pipe.readableEnded) throw wasCut();
        this.#hasEnded = true;
        break;
      }
      try {
        memory.takeForRows(value.length);
      } catch {
        // The cursor's output was cut off. The batch may nevertheless have committed, so throw an
        // error that clients do not retry.
        throw wasCut();
      }
      this.#entries = value.split('\n');
      this.#entries[0] = this.#rest + this.#entries[0];
      this.#rest = this.#entries.pop() ?? '';
    }
    const entries = this.#entries.splice(0, Math.max(0, maxCount));
    const done = this.#hasEnded && this.#entries.length === 0;
    return enclosed(
      '{"type":"fetch_cursor","entries":[',
      joined(entries, ','),
      `],"done":${done}}`,
    );
  }
}

function wasCut(): HttpError {
  const message =
    'the cursor was closed, because its token has ended or the memory for clients is used up: its remaining steps may or may not have run';
  return new HttpError(500, 'OUTCOME_UNKNOWN', message);
}

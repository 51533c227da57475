import type { MessagePort } from 'node:worker_threads';
import type { Index } from '../../base/ids.ts';
import type { CommittedPart } from '../../raft/committed-log.ts';
import type { Driver } from '../../raft/driver.ts';
import type { Snapshot, SnapshotMeta } from '../../raft/types.ts';
import { SnapshotBorrower, SnapshotLender, type SnapshotStreamMessage } from './snapshot-stream.ts';
import { type AppliedBatch, batchApplied, unbatchApplied } from './thread-messages.ts';

/** From the reader to the Raft thread. */
type Question =
  | {
      readonly type: 'read';
      readonly request: number;
      readonly from: Index;
      readonly maxBytes: number;
    }
  | { readonly type: 'openSnapshot'; readonly request: number }
  | { readonly type: 'stream'; readonly message: SnapshotStreamMessage };

/** From the Raft thread to the reader. */
type Answer =
  | { readonly type: 'part'; readonly request: number; readonly part: SentPart | undefined }
  | {
      readonly type: 'opened';
      readonly request: number;
      readonly snapshot: SentSnapshot | undefined;
    }
  | { readonly type: 'failed'; readonly request: number; readonly reason: string }
  | { readonly type: 'stream'; readonly message: SnapshotStreamMessage };

/** `entries` is undefined if the log begins later, and `none` if there are no such entries yet. */
type SentPart = Omit<CommittedPart, 'entries'> & {
  readonly entries: AppliedBatch | 'none' | undefined;
};

interface SentSnapshot {
  readonly meta: SnapshotMeta;
  readonly number: number;
  readonly sizeBytes: number;
}

/** Lets another thread read the committed log and the snapshots. It costs nothing as long as nobody asks. */
export class LogFeed {
  readonly #port: MessagePort;
  readonly #driver: Driver;
  readonly #lender: SnapshotLender;

  constructor(port: MessagePort, driver: Driver) {
    this.#port = port;
    this.#driver = driver;
    this.#lender = new SnapshotLender((message, transfer = []) =>
      port.postMessage({ type: 'stream', message } satisfies Answer, transfer),
    );
    port.on('message', (question: Question) => void this.#answer(question));
    port.on('close', () => this.#lender.close());
  }

  close(): void {
    this.#port.close();
  }

  async #answer(question: Question): Promise<void> {
    if (question.type === 'stream') {
      this.#lender.receive(question.message);
      return;
    }
    const { request } = question;
    try {
      if (question.type === 'read') await this.#read(request, question.from, question.maxBytes);
      else this.#post({ type: 'opened', request, snapshot: await this.#openSnapshot() });
    } catch (error) {
      this.#post({ type: 'failed', request, reason: (error as Error).message });
    }
  }

  async #read(request: number, from: Index, maxBytes: number): Promise<void> {
    const part = await this.#driver.committed(from, maxBytes);
    if (part === undefined || part.entries === undefined || part.entries.length === 0) {
      const entries = part?.entries && 'none';
      this.#post({ type: 'part', request, part: part && { ...part, entries } });
      return;
    }
    const entries = batchApplied(part.entries.map((entry) => ({ entry, ticket: undefined })));
    this.#post({ type: 'part', request, part: { ...part, entries } }, [entries.data]);
  }

  async #openSnapshot(): Promise<SentSnapshot | undefined> {
    const snapshot = await this.#driver.openSnapshot();
    if (snapshot === undefined) return undefined;
    const { data, meta } = snapshot;
    return { meta, number: this.#lender.lend(data), sizeBytes: data.sizeBytes };
  }

  #post(answer: Answer, transfer: readonly ArrayBuffer[] = []): void {
    this.#port.postMessage(answer, transfer);
  }
}

/** The other end of a `LogFeed`. */
export class LogReader {
  readonly #port: MessagePort;
  readonly #borrower: SnapshotBorrower;
  readonly #waiting = new Map<number, Waiting>();
  #last = 0;

  constructor(port: MessagePort) {
    this.#port = port;
    this.#borrower = new SnapshotBorrower((message) => this.#post({ type: 'stream', message }));
    port.on('message', (answer: Answer) => this.#receive(answer));
  }

  /** See `committedFrom`. Rejects as long as Raft has not started. */
  async read(from: Index, maxBytes: number): Promise<CommittedPart> {
    const answer = await this.#ask((request) => ({ type: 'read', request, from, maxBytes }));
    const part = answer.type === 'part' ? answer.part : undefined;
    if (part === undefined) throw new Error('this server still reads its log');
    const { entries } = part;
    if (entries === undefined || entries === 'none') return { ...part, entries: entries && [] };
    return { ...part, entries: unbatchApplied(entries).map(({ entry }) => entry) };
  }

  /** Opens the newest snapshot on the disk. The caller releases it. Undefined: there is none. */
  async openSnapshot(): Promise<Snapshot | undefined> {
    const answer = await this.#ask((request) => ({ type: 'openSnapshot', request }));
    if (answer.type !== 'opened' || answer.snapshot === undefined) return undefined;
    const { meta, number, sizeBytes } = answer.snapshot;
    return { meta, data: this.#borrower.borrow(number, sizeBytes) };
  }

  #ask(question: (request: number) => Question): Promise<Answer> {
    const request = ++this.#last;
    return new Promise((resolve, reject) => {
      this.#waiting.set(request, { resolve, reject });
      this.#post(question(request));
    });
  }

  #receive(answer: Answer): void {
    if (answer.type === 'stream') {
      this.#borrower.receive(answer.message);
      return;
    }
    const waiting = this.#waiting.get(answer.request);
    this.#waiting.delete(answer.request);
    if (answer.type === 'failed') waiting?.reject(new Error(answer.reason));
    else waiting?.resolve(answer);
  }

  #post(question: Question): void {
    this.#port.postMessage(question);
  }
}

interface Waiting {
  resolve(answer: Answer): void;
  reject(error: Error): void;
}

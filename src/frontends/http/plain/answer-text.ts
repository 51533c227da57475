import { PIECE_LENGTH, type Text } from '../../../formats/long-text.ts';
import type { RowTarget } from '../../../formats/row-printers.ts';
import { byteOrderMark } from '../../../formats/spreadsheet.ts';
import { giveWay, STEP_WORK } from '../../../runtime/slices/time-slice.ts';
import type { Exchange } from '../exchange.ts';
import type { AnswerSize } from '../sql/answer-size.ts';
import { untilRead } from '../until-read.ts';

/** The work that a printer has done when it writes, beside that for the characters. */
const WRITE_WORK = 8 * STEP_WORK;

/** Where a result is written. */
export interface ResultTarget extends RowTarget {
  /** Forgets what was written, because the statement runs again. False: some of it has left. */
  restart(): boolean;
}

/** How far a `HeldText` has come. */
export interface Mark {
  readonly pieces: number;
  readonly tail: string;
}

/** Keeps the results of several statements in memory, as bytes outside of the heap. */
export class HeldText implements ResultTarget {
  readonly isTerminal = false;
  readonly #size: AnswerSize;
  readonly #pieces: Buffer[] = [];
  /** The text behind the pieces. */
  #tail = '';
  #startOfResult = this.mark;

  constructor(size: AnswerSize) {
    this.#size = size;
  }

  get mark(): Mark {
    return { pieces: this.#pieces.length, tail: this.#tail };
  }

  /** Forgets all that was written behind the mark. */
  rewind({ pieces, tail }: Mark): void {
    this.#pieces.length = pieces;
    this.#tail = tail;
  }

  /** The next result begins. @param separator takes the place of the line feed with which the last result ends */
  beginResult(separator: string): void {
    this.#tail = (this.#tail.endsWith('\n') ? this.#tail.slice(0, -1) : this.#tail) + separator;
    this.#startOfResult = this.mark;
  }

  /** The whole answer, with `closing` in place of its last line feed. */
  end(closing: string): Text {
    this.beginResult(closing);
    return this.#pieces.length === 0 ? this.#tail : this.#all();
  }

  /** @throws HttpError when the answer becomes too large */
  async write(text: string): Promise<void> {
    if (text === byteOrderMark && this.#tail !== '') return;
    this.#size.add(text.length);
    if (text !== '' && this.#tail.length > PIECE_LENGTH) {
      this.#pieces.push(Buffer.from(this.#tail));
      this.#tail = '';
    }
    this.#tail += text;
    const pause = giveWay(WRITE_WORK + text.length);
    if (pause !== undefined) await pause;
  }

  dim(text: string): string {
    return text;
  }

  restart(): boolean {
    this.rewind(this.#startOfResult);
    return true;
  }

  *#all(): Generator<string> {
    for (const piece of this.#pieces) yield piece.toString();
    yield this.#tail;
  }
}

/** A text waits up to this length. Then an error can still be answered as such. */
const HELD_LENGTH = 64 * 1024;

/** Sends a result while it is made. */
export class SentText implements ResultTarget {
  readonly isTerminal = false;
  readonly #exchange: Exchange;
  readonly #type: string;
  #held = '';

  /** @param type of the content */
  constructor(exchange: Exchange, type: string) {
    this.#exchange = exchange;
    this.#type = type;
  }

  async write(text: string): Promise<void> {
    this.#held += text;
    if (this.#held.length > HELD_LENGTH && !this.#send()) await untilRead(this.#exchange.response);
    const pause = giveWay(WRITE_WORK + text.length);
    if (pause !== undefined) await pause;
  }

  dim(text: string): string {
    return text;
  }

  restart(): boolean {
    this.#held = '';
    return !this.#exchange.response.headersSent;
  }

  end(): void {
    if (this.#exchange.response.headersSent) this.#exchange.response.end(this.#held);
    else this.#exchange.send(this.#held, this.#type);
  }

  /** False: the client reads too slowly. */
  #send(): boolean {
    const text = this.#held;
    this.#held = '';
    const { response } = this.#exchange;
    if (!response.headersSent) response.writeHead(200, { 'content-type': this.#type });
    return response.write(text);
  }
}

import type { Writable } from 'node:stream';
import { pieceLength, type Text } from '../../../formats/long-text.ts';
import type { RowTarget } from '../../../formats/row-printers.ts';
import { byteOrderMark } from '../../../formats/spreadsheet.ts';
import { stepWork, yieldIfSliceExpired } from '../../../runtime/slices/time-slice.ts';
import type { Exchange } from '../exchange.ts';
import type { ResponseSize } from '../sql/response-size.ts';
import { untilDrained } from '../until-drained.ts';

/** The fixed amount of work that each write counts as, in addition to the cost per character. */
const writeWork = 8 * stepWork;

/** The destination of a printed result. */
export interface ResultTarget extends RowTarget {
  /**
   * Discards the output so that the statement can be retried. Returns false if some of it has
   * already been sent.
   */
  restart(): boolean;
}

/** A position in a `HeldText`, to which it can be rewound. */
export interface Mark {
  readonly pieces: number;
  readonly tail: string;
  readonly newline: string;
}

/** Buffers the results of several statements, as bytes outside the JavaScript heap or on disk. */
export class HeldText implements ResultTarget {
  readonly isTerminal = false;
  readonly #size: ResponseSize;
  readonly #pieces: (Buffer | Text)[] = [];
  /** The text written after the last of `#pieces`. */
  #tail = '';
  /** The newline that follows the tail, if any. Cutting it off would make V8 copy the whole tail. */
  #newline = '';
  #startOfResult = this.mark;

  constructor(size: ResponseSize) {
    this.#size = size;
  }

  get mark(): Mark {
    return { pieces: this.#pieces.length, tail: this.#tail, newline: this.#newline };
  }

  /** Discards everything written after the mark. */
  rewind({ newline, pieces, tail }: Mark): void {
    this.#pieces.length = pieces;
    this.#tail = tail;
    this.#newline = newline;
  }

  /**
   * Starts the next result.
   * @param separator replaces the newline that ends the previous result
   */
  beginResult(separator: string): void {
    this.#newline = '';
    this.#append(separator);
    this.#startOfResult = this.mark;
  }

  /** Returns the whole response, with `closing` in place of its final newline. */
  end(closing: string): Text {
    this.#tail += closing;
    return this.#pieces.length === 0 ? this.#tail : this.#all();
  }

  /** @throws HttpError if the response grows too large */
  async write(text: string): Promise<void> {
    if (text === byteOrderMark && this.#tail.length + this.#newline.length > 0) return;
    this.#size.add(text.length);
    if (text !== '' && this.#tail.length > pieceLength) {
      this.#pieces.push((await this.#size.spool(this.#tail)) ?? Buffer.from(this.#tail));
      this.#tail = '';
    }
    this.#append(text);
    const pause = yieldIfSliceExpired(writeWork + text.length);
    if (pause !== undefined) await pause;
  }

  dim(text: string): string {
    return text;
  }

  restart(): boolean {
    this.rewind(this.#startOfResult);
    return true;
  }

  #append(text: string): void {
    if (text === '') return;
    const endsLine = text.endsWith('\n');
    this.#tail += this.#newline + (endsLine ? text.slice(0, -1) : text);
    this.#newline = endsLine ? '\n' : '';
  }

  *#all(): Generator<string> {
    for (const piece of this.#pieces) {
      if (Buffer.isBuffer(piece)) yield piece.toString();
      else yield* piece;
    }
    yield this.#tail;
  }
}

/**
 * Output is buffered up to this length. Until it is flushed, an error can still get a proper error
 * response.
 */
const heldLength = 64 * 1024;

/** Streams a result to the client as it is produced. */
export class SentText implements ResultTarget {
  readonly isTerminal = false;
  readonly #exchange: Exchange;
  readonly #type: string;
  #held = '';
  /** Undefined until the first flush. */
  #body: Writable | undefined;

  /** @param type the content type */
  constructor(exchange: Exchange, type: string) {
    this.#exchange = exchange;
    this.#type = type;
  }

  async write(text: string): Promise<void> {
    this.#held += text;
    if (this.#held.length > heldLength) await this.#flush();
    const pause = yieldIfSliceExpired(writeWork + text.length);
    if (pause !== undefined) await pause;
  }

  dim(text: string): string {
    return text;
  }

  restart(): boolean {
    this.#held = '';
    return this.#body === undefined;
  }

  end(): void {
    if (this.#body !== undefined) this.#body.end(this.#held);
    else this.#exchange.send(this.#held, this.#type);
  }

  async #flush(): Promise<void> {
    const text = this.#held;
    this.#held = '';
    this.#exchange.memory.upload?.end();
    this.#body ??= this.#exchange.responseBody(this.#type);
    if (!this.#body.write(text)) await untilDrained(this.#body);
  }
}

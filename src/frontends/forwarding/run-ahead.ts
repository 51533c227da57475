import { lengthOf } from '../../formats/cells.ts';
import { BatchWriter } from '../../protocol/batch.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { stepWork, syncOrInSlices, type Work } from '../../runtime/slices/time-slice.ts';
import { type Bound, knownValuesOf } from './bound-statement.ts';
import type { Ran, RowsReader, WireSession } from './wire-session.ts';

/** The most steps that one request covers. */
const maxSteps = 8192;

/** The approximate size at which a request ends, and at which the leader ends its response. */
const maxBytes = 1024 * 1024;

/**
 * A request and its response may each take this share of the room that is left in the client's
 * response. Formatting enlarges rows, and a query that exceeds the limit must be the last to run.
 */
const shareOfRoom = 1 / 32;

/** The most that UTF-8 needs for one UTF-16 code unit, and that a value needs besides. */
const encodedBytes = { character: 3, value: 17 } as const;

/** Predicts which statements a sequence of steps will run. */
export interface Forecast {
  /**
   * Returns the statement that a step would run if those before it succeed, and undefined if that is
   * unknown. It is called for consecutive steps, beginning after the one that is running.
   */
  statementAt(step: number): Bound | 'skipped' | undefined;
  /** How much the client's response may still grow. */
  roomBytes(): number;
}

/** Returns the SQL to send for a statement, or undefined if it needs a request of its own. */
type TextOf = (sql: string) => string | undefined;

/**
 * Sends the statements of an open transaction to the leader before their turn, many in one request.
 * The leader stops at the first failure, so it runs only what the front end would have run, and the
 * front end still takes one result at a time. Nothing that commits is sent ahead.
 */
export class RunAhead {
  /** The step that is running. */
  step = 0;
  /** Steps from this one on are not sent with the current one. */
  end = 0;
  readonly #forecast: Forecast;
  /** The steps of the last request, and how many of them have had their turn. */
  #sent: number[] = [];
  #taken = 0;
  /** Follows how far requests get, so that the steps after a failure are not sent over and over. */
  #window = maxSteps;

  constructor(forecast: Forecast) {
    this.#forecast = forecast;
  }

  /** Whether the leader's next result, if it has one, belongs to the running step. */
  get isDue(): boolean {
    return this.#sent[this.#taken] === this.step;
  }

  /** Runs all further steps one at a time, because the forecast has failed. */
  giveUp(): void {
    this.#window = 0;
    this.#sent = [];
  }

  /**
   * Runs the current step's statement.
   * @param text the SQL to send for it
   * @throws the same errors as `WireSession.run`
   */
  run(
    session: WireSession,
    text: string,
    parameters: Parameters,
    reader: RowsReader,
    textOf: TextOf,
  ): Promise<Ran> {
    if (!session.isInBatch) return this.#send(session, text, parameters, reader, textOf);
    this.#taken++;
    return session.nextStep(text, reader);
  }

  async #send(
    session: WireSession,
    text: string,
    parameters: Parameters,
    reader: RowsReader,
    textOf: TextOf,
  ): Promise<Ran> {
    const limitBytes = Math.floor(Math.min(maxBytes, this.#forecast.roomBytes() * shareOfRoom));
    const ownBytes = text.length * encodedBytes.character + parameters.values.length;
    if (this.#window === 0 || ownBytes > limitBytes) return session.run(text, parameters, reader);
    const wasCut = this.#taken < this.#sent.length;
    this.#window = Math.min(maxSteps, 2 * (wasCut ? this.#taken : this.#window));
    this.#sent = [this.step];
    this.#taken = 1;
    const steps = new BatchWriter();
    steps.add(text, parameters);
    const adding = syncOrInSlices(this.#addFollowing(steps, limitBytes, textOf));
    const following = adding instanceof Promise ? await adding : adding;
    if (steps.count === 1) return session.run(text, parameters, reader);
    const request = { ...steps.finish(), maxBytes: limitBytes, following };
    return session.runBatch(text, request, steps.count, reader);
  }

  /** Returns how many more steps there are, if it has left them out only for lack of room. */
  *#addFollowing(steps: BatchWriter, limitBytes: number, textOf: TextOf): Work<number> {
    const texts = new Map<string, string | undefined>();
    const end = Math.min(this.end, this.step + this.#window);
    for (let step = this.step + 1; step < end; step++) {
      const statement = this.#forecast.statementAt(step);
      if (statement === undefined) return 0;
      if (statement === 'skipped') continue;
      const { sql } = statement;
      const text = texts.get(sql) ?? textOf(sql);
      const values = knownValuesOf(statement);
      if (text === undefined || values === undefined) return 0;
      texts.set(sql, text);
      let length = text.length;
      for (const value of values) length += lengthOf(value);
      const bytes = length * encodedBytes.character + values.length * encodedBytes.value;
      if (steps.sizeBytes + bytes > limitBytes) return this.end - step;
      steps.add(text, values);
      this.#sent.push(step);
      yield stepWork + bytes;
    }
    return this.end - end;
  }
}

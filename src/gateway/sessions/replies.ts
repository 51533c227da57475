import { DqliteError } from '../../base/errors.ts';
import type { Response } from '../../protocol/responses.ts';
import type { Counts } from '../../sql/engine.ts';
import { EngineBroken } from '../../sql/engine.ts';
import type { Answers } from './answers.ts';
import type { EngineInUse } from './engine-in-use.ts';
import type { OpenDatabase } from './open-database.ts';
import type { RequestTrace } from './request-trace.ts';
import type { ToldState } from './session-state.ts';
import { stateOf } from './session-state.ts';

/** Writes responses and failures in the form that the client has asked for. */
export class Replies {
  /** The client has asked for `describedRows`. It stays so when the database is lost. */
  describes = false;
  /** Undefined: the client has not asked for `sessionState`. */
  toldState: ToldState | undefined;
  /** How many bytes of the script under way have run. Undefined: the request is no script. */
  ranBytes: number | undefined;
  readonly #answers: Answers;
  readonly #trace: RequestTrace | undefined;

  constructor(answers: Answers, trace: RequestTrace | undefined) {
    this.#answers = answers;
    this.#trace = trace;
  }

  write(response: Response): void {
    this.#trace?.replies(response);
    this.#answers.write(response);
  }

  /** Tells a client that has asked for it how the counts and the settings have changed. Call it before the last message of an answer. */
  tellState(open: OpenDatabase | undefined, counts?: Counts): void {
    if (open === undefined || this.toldState === undefined || open.engine.broken) return;
    const state = this.toldState.update(open.connection, counts ?? open.connection.counts());
    if (state !== undefined) this.#answers.write(state);
  }

  fail({ wire, message, position }: DqliteError, open: OpenDatabase | undefined): void {
    if (this.ranBytes !== undefined) {
      this.write({ kind: 'scriptRan', taken: this.ranBytes, code: wire, message });
      this.ranBytes = undefined;
    } else if (this.describes) {
      this.tellState(open);
      const at = BigInt(position ?? -1);
      this.write({ kind: 'locatedFailure', code: wire, position: at, ...stateOf(open), message });
    } else this.write({ kind: 'failure', code: wire, message });
  }
}

/**
 * The error that tells the client of a failure. A failed engine is replaced. An error that nobody expects is a bug of
 * this program: it is thrown again and ends the process.
 */
export function errorOf(
  failure: unknown,
  open: OpenDatabase | undefined,
  engines: EngineInUse,
): DqliteError {
  if (failure instanceof DqliteError) {
    // Another server may let the client write.
    if (open?.follows === true && failure.code === 'mayOnlyRead')
      return DqliteError.of('notLeader');
    return open?.running.explain(failure) ?? failure;
  }
  if (open?.engine.broken === true) engines.failed(open.engine, failure);
  else if (!(failure instanceof EngineBroken)) throw failure;
  return DqliteError.of('engineRestarted');
}

import { DqliteError, errorTable } from '../../base/errors.ts';
import type { Response } from '../../protocol/responses.ts';
import type { Counts } from '../../sql/engine.ts';
import { EngineBroken } from '../../sql/engine.ts';
import type { EngineInUse } from './engine-in-use.ts';
import type { OpenDatabase } from './open-database.ts';
import type { RequestTrace } from './request-trace.ts';
import type { ResponseBuffer } from './response-buffer.ts';
import type { ReportedState } from './session-state.ts';
import { stateOf } from './session-state.ts';

/** SQLITE_ABORT, NOMEM, INTERRUPT, IOERR, CORRUPT and FULL, after which SQLite may have rolled back. */
const rollbackCodes: ReadonlySet<number> = new Set([4, 7, 9, 10, 11, 13]);

/** Writes responses and errors in the format that the client requested. */
export class Replies {
  /**
   * True if the client requested its rows in the `describedRows` format. This stays set even if the
   * server closes the session's database.
   */
  describes = false;
  /**
   * A Python driver takes the `rollbackCodes` for the end of the transaction. Its `commit()` would
   * then report success and its `rollback()` would release nothing, because neither sends a request.
   * While it has a transaction to end, such a driver gets SQLITE_ERROR instead of these codes.
   */
  isPythonDriver = false;
  /**
   * The session state last reported to the client. Undefined unless the client asked for
   * `sessionState` messages.
   */
  toldState: ReportedState | undefined;
  /**
   * The number of bytes of the current script that have been executed, or undefined if the request
   * is not a script.
   */
  ranBytes: number | undefined;
  readonly #responses: ResponseBuffer;
  readonly #trace: RequestTrace | undefined;

  constructor(responses: ResponseBuffer, trace: RequestTrace | undefined) {
    this.#responses = responses;
    this.#trace = trace;
  }

  write(response: Response): void {
    this.#trace?.replies(response);
    this.#responses.write(response);
  }

  /**
   * Reports any changes to the session's change counts and settings, if the client asked for such
   * reports. Call this before writing the last message of a response.
   */
  reportState(open: OpenDatabase | undefined, counts?: Counts): void {
    if (open === undefined || this.toldState === undefined || open.engine.broken) return;
    const state = this.toldState.update(open.connection, counts ?? open.connection.counts());
    if (state !== undefined) this.#responses.write(state);
  }

  fail({ code, wire, message, position }: DqliteError, open: OpenDatabase | undefined): void {
    if (this.ranBytes !== undefined) {
      this.write({ kind: 'scriptRan', taken: this.ranBytes, code: wire, message });
      this.ranBytes = undefined;
    } else if (this.describes) {
      this.reportState(open);
      const at = BigInt(position ?? -1);
      // After any other error, a proposed transaction may yet be lost.
      const committed = code === 'sqlite' && open?.commits.hasProposed === true ? 1 : undefined;
      const state = stateOf(open);
      this.write({
        kind: 'locatedFailure',
        code: wire,
        position: at,
        ...state,
        message,
        committed,
      });
    } else this.write({ kind: 'failure', code: this.#codeFor(wire, open), message });
  }

  #codeFor(wire: number, open: OpenDatabase | undefined): number {
    if (!this.isPythonDriver || open?.transaction.needsEnd !== true) return wire;
    // These two are kinds of SQLITE_IOERR, but they make the driver reconnect.
    if (wire === errorTable.notLeader.wire || wire === errorTable.leadershipLost.wire) return wire;
    return rollbackCodes.has(wire & 0xff) ? errorTable.transactionAborted.wire : wire;
  }
}

/**
 * Converts a failure to the error to send to the client, replacing the engine if it has failed. An
 * unexpected exception is a bug, so it is rethrown and terminates the process.
 */
export function errorOf(
  failure: unknown,
  open: OpenDatabase | undefined,
  engines: EngineInUse,
): DqliteError {
  if (failure instanceof DqliteError) {
    // The leader may allow what a follower refuses: its sessions can write, and it is the first to
    // know that a suspension has ended. `notLeader` makes the client retry there.
    if (open?.follows === true && (failure.code === 'mayOnlyRead' || failure.code === 'suspended'))
      return DqliteError.of('notLeader');
    return open?.running.explain(failure) ?? failure;
  }
  if (open?.engine.broken === true) engines.failed(open.engine, failure);
  else if (!(failure instanceof EngineBroken)) throw failure;
  return DqliteError.of('engineRestarted');
}

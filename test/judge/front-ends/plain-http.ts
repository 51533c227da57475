import { hasNoArgs } from '../program.ts';
import { plain, type Statement, type Value } from '../statements.ts';
import { type FrontEnd, failureOfHttp, type Seen, type Told, textOf } from '../told.ts';
import { type Place, post } from './place.ts';

/**
 * The server does not wrap an HTTP request in a single transaction if it contains one of these
 * statements.
 */
const apart = /^(BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE|PRAGMA)\b/i;

type Result = Record<string, Value>[] | { rowsAffected: number; lastInsertId: number | null };

/** Sends SQL in the body of a POST request. */
export class PlainHttpFrontEnd implements FrontEnd {
  readonly hasSession = false;
  readonly #place: Place;

  constructor(place: Place) {
    this.#place = place;
  }

  async send(asked: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]> {
    const json = asked.map(({ sql, args = [] }) => ({ sql, args }));
    void underWay();
    const { status, body, isWhole } = await post(
      this.#place,
      '',
      asked.every(hasNoArgs) ? textOf(asked) : json,
    );
    const isWrapped = asked.length > 1 && !asked.some(({ sql }) => apart.test(sql));
    const statements = isWrapped ? [plain('BEGIN'), ...asked, plain('COMMIT')] : asked;
    if (!isWhole) return [{ statements, outcome: 'unknown', error: 'no whole answer' }];
    const answer = JSON.parse(body);
    if (status !== 200) return [{ statements, mustCommit: true, ...failureOfHttp(answer) }];
    const seen = (asked.length === 1 ? [answer] : answer).map(seenOf);
    return [
      { statements, mustCommit: true, outcome: 'done', seen: isWrapped ? [{}, ...seen] : seen },
    ];
  }

  async endSession(): Promise<void> {}
}

function seenOf(result: Result): Seen {
  if (Array.isArray(result)) return { rows: result.map(Object.values) };
  return { rows: [], changes: result.rowsAffected, lastId: result.lastInsertId ?? undefined };
}

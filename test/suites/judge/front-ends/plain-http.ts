import { hasNoArgs } from '../program.ts';
import { plain, type Statement, type Value } from '../statements.ts';
import { type FrontEnd, failureOfHttp, type Seen, type Told, textOf } from '../told.ts';
import { type Place, post } from './place.ts';

const [begin, commit] = [plain('BEGIN'), plain('COMMIT')];

/** Adds the transactions that the manual promises for a script. */
function withTransactions(asked: readonly Statement[]): readonly Statement[] {
  const parts: Statement[][] = [[]];
  let outermost: string | undefined;
  let foreignKeys = true;
  for (const statement of asked) {
    const { sql } = statement;
    if (/^(BEGIN|COMMIT|END|ROLLBACK(?! TO))\b/i.test(sql)) return asked;
    outermost ??= /^SAVEPOINT (\w+)/.exec(sql)?.[1];
    if (sql === `RELEASE ${outermost}`) outermost = undefined;
    const value = /^PRAGMA (?:main\.)?foreign_keys(?: = |\()(\w+)/i.exec(sql)?.[1];
    if (outermost === undefined && value && /^(ON|1)$/.test(value) !== foreignKeys) {
      foreignKeys = !foreignKeys;
      parts.push([statement], []);
    } else parts.at(-1)?.push(statement);
  }
  if (outermost !== undefined) return asked;
  return parts.flatMap((part) => (part.length > 1 ? [begin, ...part, commit] : part));
}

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
    const statements = withTransactions(asked);
    if (!isWhole) return [{ statements, outcome: 'unknown', error: 'no whole answer' }];
    const response = JSON.parse(body);
    if (status !== 200) return [{ statements, mustCommit: true, ...failureOfHttp(response) }];
    const results = (asked.length === 1 ? [response] : response).map(seenOf);
    const seen = statements.map((one) => (one === begin || one === commit ? {} : results.shift()));
    return [{ statements, mustCommit: true, outcome: 'done', seen }];
  }

  async endSession(): Promise<void> {}
}

function seenOf(result: Result): Seen {
  if (Array.isArray(result)) return { rows: result.map(Object.values) };
  return { rows: [], changes: result.rowsAffected, lastId: result.lastInsertId ?? undefined };
}

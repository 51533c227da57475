import { createHash } from 'node:crypto';
import { pragmaOf } from '../../../base/sql-kinds.ts';
import { isSingle } from '../../../base/sql-statements.ts';
import { holderKey } from '../../../gateway/access/access.ts';
import { isFailedCommit } from '../../forwarding/failed-commit.ts';
import type { SessionTarget } from '../../forwarding/idle-sessions.ts';
import { haveSameCounts, newState, type SessionState } from '../../forwarding/session-state.ts';
import { sqlText } from '../body/values.ts';

/*
 * A baton is the token with which a libSQL client continues its stream in the next request. It is
 * either just an id, `SERVER.SECRET`, or `SERVER.SECRET.CONTENT`. The content holds the stream's
 * state, which lets any server resume the stream at any time. It is a base64-encoded JSON array:
 * the format, the holder, three counters, the settings, the stored SQL, the error of a COMMIT that
 * has just failed, and a digest of the client's access token. The last two are optional, and older
 * releases ignore them.
 *
 * The content is not signed, because it grants no permissions. The settings are applied as
 * statements of the client that presents the baton, and that client could have sent them itself.
 * The holder field only guards against accidentally resuming a stream with a different login or
 * database.
 */

const batonFormat = 1;

/**
 * The maximum size of the stream state embedded in a baton, the token with which a libSQL client
 * continues its stream in its next request. The size is limited because the baton travels with
 * every request and response.
 */
const maxContentLength = 16 * 1024;

/** The state of a stream, apart from any transaction or temporary tables. */
export interface BatonContent {
  readonly state: SessionState;
  readonly texts: Iterable<readonly [id: unknown, sql: string]>;
}

/** Splits a baton into its fields. `content` is undefined if the baton carries no stream state. */
export function partsOfBaton(baton: unknown): {
  readonly server: string;
  readonly id: string;
  readonly content: string | undefined;
} {
  const [server = '', secret, content] = typeof baton === 'string' ? baton.split('.', 3) : [];
  return { server, id: `${server}.${secret}`, content };
}

/**
 * Encodes a stream's state for embedding in a baton. Returns undefined if the result is too long.
 */
export function packContent(
  opening: SessionTarget,
  { state, texts }: BatonContent,
): string | undefined {
  const stored: unknown[] = [];
  let length = 0;
  for (const entry of texts) {
    length += entry[1].length + 1;
    if (length > maxContentLength) return undefined;
    stored.push(entry);
  }
  const counts = [state.changes, state.totalChanges, state.lastInsertRowid].map(String);
  const fields = [batonFormat, holderOf(opening), counts, state.settings, stored];
  const optional = [state.failedCommit, opening.identity.tokenId];
  const json = JSON.stringify(optional.some(Boolean) ? [...fields, ...optional] : fields);
  const content = Buffer.from(json).toString('base64url');
  return content.length > maxContentLength ? undefined : content;
}

/**
 * Decodes the stream state embedded in a baton. Returns undefined if it is invalid or belongs to
 * another client or database.
 */
export function unpackContent(opening: SessionTarget, content: string): BatonContent | undefined {
  if (content.length > maxContentLength) return undefined;
  try {
    const [format, holder, counts, settings, texts, failedCommit, tokenId] = JSON.parse(
      Buffer.from(content, 'base64url').toString(),
    );
    if (format !== batonFormat || holder !== holderOf(opening) || !settings.every(isSetting))
      return undefined;
    if (typeof tokenId === 'string' && tokenId !== opening.identity.tokenId) return undefined;
    const count = (i: number): bigint => BigInt.asIntN(64, BigInt(counts[i]));
    const state = {
      changes: count(0),
      totalChanges: count(1),
      lastInsertRowid: count(2),
      irreplaceable: 0,
      settings,
      ...(isFailedCommit(failedCommit) && { failedCommit }),
    };
    // If the decoded state equals that of a new session, use the shared `newState` object itself. A
    // follower serves a stream only if its state is that very object (compared by identity).
    const isNew = !state.failedCommit && settings.length === 0 && haveSameCounts(state, newState);
    return {
      state: isNew ? newState : state,
      texts: texts.map(([id, sql]: [unknown, string]) => [id, sqlText(sql)]),
    };
  } catch {
    return undefined;
  }
}

function isSetting(sql: unknown): boolean {
  return typeof sql === 'string' && isSingle(sqlText(sql)) && pragmaOf(sql)?.argument !== undefined;
}

function holderOf({ database, identity }: SessionTarget): string {
  return createHash('sha256')
    .update(`${holderKey(identity)}\0${database}`)
    .digest('base64url')
    .slice(0, 12);
}

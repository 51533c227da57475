import { createHash } from 'node:crypto';
import { pragmaOf } from '../../../base/sql-kinds.ts';
import { isSingle } from '../../../base/sql-statements.ts';
import { holderKey } from '../../../gateway/ports/access.ts';
import { isFailedCommit } from '../../../sessions/failed-commit.ts';
import type { Opening } from '../../../sessions/idle-sessions.ts';
import { haveSameCounts, newState, type SessionState } from '../../../sessions/session-state.ts';
import { sqlText } from '../body/values.ts';

/*
 * A baton is `SERVER.SECRET`, its id, or `SERVER.SECRET.CONTENT`. With a content, every server can go on with the stream at any time.
 * The content is JSON in Base64: the format, the holder, three counts, the settings, the stored SQL texts, the error of a COMMIT that has just failed,
 * and the digest of the client's token. The last two are optional, and older releases ignore them.
 *
 * The content is not signed, because it holds no rights. The settings run as statements of the client that brings the baton, and that
 * client could send them itself. The holder only keeps a stream from being continued by mistake with another login or database.
 */

const FORMAT = 1;

/** Each request and each answer of the stream carries the content. */
const MAX_CONTENT_LENGTH = 16 * 1024;

/** The state of a stream beside a transaction and temporary tables. */
export interface BatonContent {
  readonly state: SessionState;
  readonly texts: Iterable<readonly [id: unknown, sql: string]>;
}

/** The fields of a baton. Undefined for a field that it does not have. */
export function partsOfBaton(baton: unknown): {
  readonly server: string;
  readonly id: string;
  readonly content: string | undefined;
} {
  const [server = '', secret, content] = typeof baton === 'string' ? baton.split('.', 3) : [];
  return { server, id: `${server}.${secret}`, content };
}

/** Undefined: the content is too long for a baton. */
export function packContent(opening: Opening, { state, texts }: BatonContent): string | undefined {
  const stored: unknown[] = [];
  let length = 0;
  for (const entry of texts) {
    length += entry[1].length + 1;
    if (length > MAX_CONTENT_LENGTH) return undefined;
    stored.push(entry);
  }
  const counts = [state.changes, state.totalChanges, state.lastInsertRowid].map(String);
  const fields = [FORMAT, holderOf(opening), counts, state.settings, stored];
  const optional = [state.failedCommit, opening.identity.tokenId];
  const json = JSON.stringify(optional.some(Boolean) ? [...fields, ...optional] : fields);
  const content = Buffer.from(json).toString('base64url');
  return content.length > MAX_CONTENT_LENGTH ? undefined : content;
}

/** Undefined: the text is no content, or that of another client or database. */
export function unpackContent(opening: Opening, content: string): BatonContent | undefined {
  if (content.length > MAX_CONTENT_LENGTH) return undefined;
  try {
    const [format, holder, counts, settings, texts, failedCommit, tokenId] = JSON.parse(
      Buffer.from(content, 'base64url').toString(),
    );
    if (format !== FORMAT || holder !== holderOf(opening) || !settings.every(isSetting))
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
    // Followers answer only streams with this very object.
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

function holderOf({ database, identity }: Opening): string {
  return createHash('sha256')
    .update(`${holderKey(identity)}\0${database}`)
    .digest('base64url')
    .slice(0, 12);
}

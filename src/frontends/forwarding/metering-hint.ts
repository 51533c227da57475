import { internalHint, meteredHint } from '../../base/sql-hints.ts';
import { type Identity, manages } from '../../gateway/access/access.ts';
import { nameOfText } from '../../protocol/kinds.ts';

/**
 * Returns what must go in front of a client's SQL, so that an `internalHint` in it does not pass for
 * the server's. Those who manage the database may use that hint, as the console does.
 */
export function meteringHintFor(
  { database, identity }: { readonly database: string; readonly identity: Identity },
  sql: string,
): string {
  return sql.includes(internalHint) && !manages(identity, nameOfText(database)) ? meteredHint : '';
}

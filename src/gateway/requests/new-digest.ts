import { assertSession } from '../../base/assert.ts';
import { loadHashing } from '../../base/hashing.ts';
import { PagesDigest } from '../../protocol/pages-digest.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';

/** Creates a page digest, waiting for the hashing library to load if necessary. */
export function* newDigest(session: Session): Steps<PagesDigest> {
  let digest: PagesDigest | undefined;
  const loaded = loadHashing().then((hashing) => {
    digest = new PagesDigest(hashing);
  });
  yield* session.task.pause((waiter) => waitForPromise(loaded, waiter), undefined);
  assertSession(digest !== undefined, 'the wait ends when the library is loaded');
  return digest;
}

import { DqliteError } from '../base/errors.ts';
import type { Feeds } from '../changes/feed/feeds.ts';
import type { Session } from '../gateway/sessions/session.ts';
import type { Steps } from '../gateway/waiting/task.ts';
import { waitForPromise } from '../gateway/waiting/waits.ts';
import type { RequestOf } from '../protocol/requests.ts';
import type { ResponseOf } from '../protocol/responses.ts';

/** Sends a range of a change feed to a server that is missing it. */
export function* serveFeedPiece(
  feeds: Feeds,
  session: Session,
  request: RequestOf<'changes'>,
): Steps {
  if (request.format !== 0n && request.format !== 2n) throw DqliteError.of('badFormatVersion');
  let piece: ResponseOf<'changes'> | undefined;
  const response = feeds.piece(request).then((found) => {
    piece = found;
  });
  yield* session.task.pause((task) => waitForPromise(response, task, 'the disk'), undefined);
  if (piece !== undefined) session.reply(piece);
}

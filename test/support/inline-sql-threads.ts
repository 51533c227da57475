import type { Clock } from '../../src/base/clock.ts';
import type { Engine } from '../../src/sql/engine.ts';
import { Lanes } from '../../src/sql/thread/lanes.ts';
import type { ThreadMessage, ToSqlThread } from '../../src/sql/thread/messages.ts';
import type { CreateSqlThread } from '../../src/sql/thread/thread-pool.ts';
import { PageStore, type PageStoreLimits } from '../../src/vfs/page-store.ts';
import { SharedPages } from '../../src/vfs/pool/shared-pages.ts';
import { threadStore } from '../../src/vfs/versions/database-view.ts';

function fails(): never {
  throw new Error('all pages are in memory');
}

/**
 * Emulates SQL threads on the current thread. Each has its own engine, and messages arrive in a
 * later turn of the clock.
 * @param tickMs the time that a thread spends between two looks at its clock, which delays its messages
 */
export function inlineSqlThreads(
  clock: Clock,
  makeEngine: () => Engine,
  limits: Partial<PageStoreLimits> = {},
  hasForeignCode = false,
  tickMs = 0,
): CreateSqlThread {
  return (events) => {
    let ended = false;
    const later = (run: () => void): void =>
      clock.nextTurn(() => {
        if (!ended) run();
      });
    let [nowMs, begunMs] = [0, 0];
    const post = (message: ThreadMessage): void => {
      const send = (): void => later(() => events.heard(message));
      if (nowMs === begunMs) send();
      else clock.after(nowMs - begunMs, send);
    };
    const lanes = new Lanes(
      {
        engine: makeEngine(),
        now: () => (nowMs += tickMs),
        hasForeignCode,
        pages: new SharedPages({ read: fails, checksum: fails, isWholeBatch: fails, ask: fails }),
        post,
      },
      () => threadStore(new PageStore(limits).limits, fails),
    );
    later(() => events.ready());
    return {
      post: (message: ToSqlThread) =>
        later(() => {
          begunMs = nowMs;
          lanes.handle(message);
        }),
      terminate: () => {
        if (ended) return;
        ended = true;
        clock.nextTurn(() => events.ended());
      },
    };
  };
}

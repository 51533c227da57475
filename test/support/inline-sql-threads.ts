import type { Clock } from '../../src/base/clock.ts';
import type { Engine } from '../../src/sql/engine.ts';
import type { FromSqlThread, ToSqlThread } from '../../src/sql/thread/messages.ts';
import { StatementRunner } from '../../src/sql/thread/statement-runner.ts';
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
 */
export function inlineSqlThreads(
  clock: Clock,
  makeEngine: () => Engine,
  limits: Partial<PageStoreLimits> = {},
): CreateSqlThread {
  return (events) => {
    const store = threadStore(new PageStore(limits).limits, fails);
    let ended = false;
    const later = (run: () => void): void =>
      clock.nextTurn(() => {
        if (!ended) run();
      });
    const runner = new StatementRunner({
      engine: makeEngine(),
      now: () => 0,
      store,
      pages: new SharedPages({ read: fails, checksum: fails, isWholeBatch: fails, ask: fails }),
      post: (message: FromSqlThread) => later(() => events.heard(message)),
    });
    later(() => events.ready());
    return {
      post: (message: ToSqlThread) =>
        later(() => {
          if (message.type === 'more') runner.more(message.id);
          else if (message.type === 'rollBack') runner.rollBack();
          else runner.run(message.job);
        }),
      terminate: () => {
        if (ended) return;
        ended = true;
        clock.nextTurn(() => events.ended());
      },
    };
  };
}

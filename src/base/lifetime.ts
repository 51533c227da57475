import type { Attachment } from './attached-map.ts';

/**
 * One database, as opposed to its name, which passes to another database after a drop.
 *
 * Whatever a server remembers about a database must be stored under its lifetime, normally in an
 * `AttachedMap`. The next database of that name then starts with nothing, without any code to forget.
 */
export class Lifetime {
  /**
   * Why the lifetime has ended, or undefined while it lasts. A snapshot ends all lifetimes, because it
   * does not show which of its databases were dropped and created again.
   */
  endedBy: 'drop' | 'snapshot' | undefined;
  attachments: Attachment | undefined;
}

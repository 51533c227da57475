import type { PlantedBug } from './planted-bug.ts';

/** Bugs in the client library's `exactlyOnce` mode. */
export const clientBugs: Readonly<Record<string, PlantedBug>> = {
  'a write whose answer was lost is sent again without a question': {
    file: 'src/client/outcomes.ts',
    patches: [
      {
        find: "if (value?.type === 'integer') return value.value === 1n;",
        replace: "if (value?.type === 'integer') return false;",
      },
    ],
    why: 'the write is executed twice',
    world: 'connections of exactly-once clients break often',
    violates: ['writes happen once'],
  },
  'a request counts although its client has given it up': {
    file: 'src/client/outcomes.ts',
    patches: [
      {
        find: '(SELECT ?2 FROM dqlited_outcomes WHERE writer = ?1 AND number < ?2)',
        replace: '?2',
      },
    ],
    why: 'the client has sent the write again, and the late request executes it, too',
    world: 'connections of exactly-once clients break often',
    violates: ['writes happen once'],
  },
  'a missing record counts as proof that a write was not executed': {
    file: 'src/client/outcomes.ts',
    patches: [
      {
        find: "throw new ClientError('protocol', 'the write has no record in the table dqlited_outcomes');",
        replace: 'return false;',
      },
    ],
    why: 'the table was removed after the write, and another client has created it again',
    world: 'the table of outcomes is removed while writes are in doubt',
    violates: ['writes happen once'],
  },
};

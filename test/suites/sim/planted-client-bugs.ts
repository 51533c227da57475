import type { PlantedBug } from './planted-bug.ts';

/** Bugs in the client library's `exactlyOnce` mode. */
export const clientBugs: Readonly<Record<string, PlantedBug>> = {
  'a write whose answer was lost is sent again without a question': {
    file: 'packages/client/src/outcomes.ts',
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
    file: 'packages/client/src/outcomes.ts',
    patches: [
      {
        find: 'number = CASE WHEN number < excluded.number THEN excluded.number END, executed = 1',
        replace: 'number = excluded.number, executed = 1',
      },
    ],
    why: 'the client has sent the write again, and the late request executes it, too',
    world: 'connections of exactly-once clients break often',
    violates: ['writes happen once'],
  },
};

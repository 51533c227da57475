// Plan: both-nodes

import t from 'tap';
import { endTogether, startTogether } from '../../../src/frontends/http/together.ts';

const turn = () => new Promise((resolve) => setImmediate(resolve));

t.test(
  'requests start in groups, and their answers leave when all of a group are ready',
  async (t) => {
    const events: string[] = [];
    const serve = async (steps: number): Promise<void> => {
      events.push('start');
      for (let step = 0; step < steps; step++) await undefined;
      events.push('ready');
      endTogether({ end: () => events.push('end') } as never, '', 'latin1');
    };
    for (let i = 0; i < 20; i++) startTogether(() => void serve(i));
    t.strictSame(events, [], 'requests that arrive later in this turn belong to the group');
    await turn();
    const group = (name: string, count: number) => Array(count).fill(name);
    const all = (count: number) => ['start', 'ready', 'end'].flatMap((name) => group(name, count));
    t.strictSame(events.filter((event) => event !== 'ready').slice(0, 32), [
      ...group('start', 16),
      ...group('end', 16),
    ]);
    await turn();
    await turn();
    t.strictSame(events.toSorted(), all(20).toSorted(), 'the rest comes in the next turn');
  },
);

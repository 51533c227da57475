// Plan: both-nodes

import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';
import { daemonFor } from '../../support/daemon.ts';

t.test('threads that answer small requests come before those of V8', async (t) => {
  const { processId } = await daemonFor(t);
  const priorities = readdirSync(`/proc/${processId}/task`)
    .map(Number)
    .sort((a, b) => a - b)
    .slice(0, 7)
    .map((thread) => readFileSync(`/proc/${processId}/task/${thread}/stat`, 'latin1'))
    .map((stat) => Number(stat.split(') ')[1]?.split(' ')[16]));
  t.same(priorities, [0, 10, 10, 10, 10, 10, 0], 'Node.js starts five threads for V8 first');
});

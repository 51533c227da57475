import t from 'tap';
import { freeInLaterTurns } from '../../src/replica/free-in-later-turns.ts';
import { Freeing } from '../../src/vfs/versions/freeing.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';

t.test('pages are freed one step per turn, and no turn follows the last step', (t) => {
  const [freeing, clock] = [new Freeing(), new VirtualClock()];
  freeInLaterTurns(freeing, clock);
  const turns: (() => void)[] = [];
  clock.nextTurn = (run) => void turns.push(run);
  let freed = 0;
  for (let added = 0; added < 2; added++) freeing.add(Array(2000).fill(1), () => freed++);
  for (const wanted of [1024, 2000, 3024, 4000]) {
    for (const run of turns.splice(0)) run();
    t.equal(freed, wanted);
  }
  t.equal(turns.length, 0);
  t.end();
});

import t from 'tap';
import { type Answer, chooseCluster } from '../../src/wire/cluster-choice.ts';

type Answers = readonly (Answer | undefined)[];

const possible: Answers = [
  undefined,
  ...(['known', 'recovered', 'unrelated'] as const).flatMap((cluster) =>
    [true, false].map((hasLeader) => ({ cluster, hasLeader })),
  ),
];

/** Returns every list of up to `length` answers. */
function listsOf(length: number): Answers[] {
  if (length === 0) return [[]];
  return [[], ...listsOf(length - 1).flatMap((rest) => possible.map((one) => [one, ...rest]))];
}

const has = (answers: Answers, cluster: Answer['cluster'], hasLeader?: boolean) =>
  answers.some((one) => one?.cluster === cluster && one.hasLeader === (hasLeader ?? one.hasLeader));

/** The rules for choosing a cluster, of which the first that matches applies. */
function expected(given: Answers, members: Answers): Answer['cluster'] {
  const haveAllLeft = !given.includes(undefined) && !has(given, 'known');
  if (haveAllLeft && has(given, 'recovered', true)) return 'recovered';
  if (haveAllLeft && has(given, 'unrelated', true))
    return has(given, 'recovered') ? 'known' : 'unrelated';
  const all = [...given, ...members];
  if (has(all, 'known', true)) return 'known';
  if (has(all, 'recovered', true)) return 'recovered';
  if (has(all, 'known') || has(all, 'recovered')) return 'known';
  return has(given, 'unrelated', true) ? 'unrelated' : 'known';
}

t.test('every combination of three given servers and three members', async (t) => {
  const lists = listsOf(3);
  const wrong = [];
  for (const given of lists) {
    for (const members of lists) {
      const choice = chooseCluster(given, members);
      const cluster = choice?.cluster ?? 'known';
      const isStray =
        cluster === 'unrelated' &&
        (!given.includes(choice) || has(given, 'known') || has(given, 'recovered'));
      if (isStray || choice?.hasLeader === false || cluster !== expected(given, members))
        wrong.push({ given, members, choice });
    }
  }
  t.equal(lists.length, 1 + 7 + 7 ** 2 + 7 ** 3);
  t.strictSame(wrong.slice(0, 3), []);
});

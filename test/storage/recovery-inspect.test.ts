import t from 'tap';
import { UsageError } from '../../src/base/errors.ts';
import { encodeCommitNote } from '../../src/storage/directory/commit-note.ts';
import {
  identityFindings,
  inspectDirectory,
  maxListedDamages,
  parsedOrFinding,
} from '../../src/storage/recovery/inspect.ts';
import {
  badEntry,
  change,
  checkpoint,
  closed,
  closedWith,
  directory,
  diskWith,
  type Files,
  findingsIn,
  metadata,
  open,
  reached,
  realDirectory,
  serversIn,
  short,
  snapshot,
  withBadPages,
} from './recovery-files.ts';
import { metaAt } from './store-support.ts';

const lostSnapshot = { 'snapshot-1-2-0.meta': Buffer.alloc(8) };
const member = (ID: number, Address = `s${ID}`, Role = 0) => ({ ID, Address, Role });
const yaml = (own, ...members) => ({
  'info.yaml': JSON.stringify(own),
  'cluster.yaml': JSON.stringify(members),
});

async function inspected(t, files: Files[], texts = {}, knownEnd?) {
  const path = realDirectory(t, texts);
  return inspectDirectory(await diskWith([metadata(2, 1n), ...files], path), path, knownEnd);
}

t.test('the report describes an intact directory', async (t) => {
  const files = [
    open(1, 1, undefined, 2),
    closed(2, 3),
    closedWith(change(4, 'voter')),
    snapshot(1),
    snapshot(2),
    await checkpoint(metaAt(3, 1)),
  ];
  const { directory, segments, snapshots, ...report } = await inspected(
    t,
    files,
    yaml(member(1), member(1)),
  );
  t.strictSame(report, {
    inUseBy: undefined,
    identity: { id: 1n, address: 's1' },
    term: 2,
    votedFor: 1n,
    firstIndex: 2,
    lastIndex: 5,
    lastTerm: 2,
    configuration: { index: 4, value: { servers: serversIn('voter') } },
    checkpoint: { index: 3, term: 1 },
    findings: [],
    startable: true,
    losses: [],
    isAlone: true,
    hasWrongId: false,
    missingEnd: undefined,
  });
  t.strictSame(
    segments.map(({ name }) => short(name)),
    ['2-3', '4-4', 'open-1'],
  );
  t.match(snapshots, [{ contentBytes: 16 }, { contentBytes: 16 }]);
});

t.test('the report does without a log, a snapshot or a readable term', async (t) => {
  t.has(await inspected(t, [snapshot(2)]), { firstIndex: undefined, lastIndex: 2, lastTerm: 1 });
  const { lastTerm, startable, term } = await inspected(
    t,
    [{ metadata1: Buffer.alloc(40, 1) }],
    yaml(member(1)),
  );
  t.strictSame([lastTerm, startable, term], [undefined, false, undefined]);
});

t.test('segments are listed by name, also those that are not part of the log', async (t) => {
  const { segments } = await inspected(t, [
    closed(1, 1),
    closed(3, 4),
    closed(3, 3),
    open(1, 1),
    snapshot(2),
  ]);
  t.strictSame(
    segments.map(({ name }) => short(name)),
    ['1-1', '3-3', '3-4', 'open-1'],
  );
});

t.test('a malformed info.yaml is an error, but the list of members can be rebuilt', async (t) => {
  const report = await inspected(t, [], { 'info.yaml': '[' });
  t.match(report.findings, [
    { severity: 'error', what: /info.yaml cannot be parsed$/, nextStep: /^correct it/ },
  ]);
  t.strictSame([report.startable, report.hasWrongId], [false, false]);
  t.strictSame((await inspected(t, [], { 'cluster.yaml': '[' })).findings, []);
});

t.test('an unreadable text file is a finding, but any other failure is thrown', async (t) => {
  const findings = [];
  const parsed = (error) => parsedOrFinding(() => Promise.reject(error), directory, findings);
  await parsed(new UsageError('wrong'));
  await parsed(Object.assign(new Error('EIO: i/o error'), { code: 'EIO' }));
  await t.rejects(parsed(new Error('a bug')), { message: 'a bug' });
  t.strictSame(
    findings.map(({ nextStep, what }) => [what, nextStep]),
    [
      ['wrong', ''],
      ['EIO', 'i/o error'],
    ],
  );
});

t.test('another voter is a member with another ID and another address', async (t) => {
  const cases = [
    [yaml(member(1), member(1), member(2)), false],
    [yaml(member(1), member(1), member(2, 's2', 1)), true],
    [yaml(member(1), member(1, 'old')), true],
    [yaml(member(1), member(2, 's1')), true],
    [{ 'cluster.yaml': JSON.stringify([member(2)]) }, true],
  ];
  for (const [texts, isAlone] of cases) t.equal((await inspected(t, [], texts)).isAlone, isAlone);
});

t.test('a missing end is a loss only for an only voter', async (t) => {
  const alone = await inspected(t, [closed(1, 2)], {}, { index: 3, term: 1 });
  t.match(alone.missingEnd, /reached at least entry 3/);
  t.strictSame(
    [alone.losses, alone.startable, alone.findings.length],
    [[alone.missingEnd], true, 1],
  );
  t.match(alone.findings, [
    { severity: 'warning', what: alone.missingEnd, nextStep: /DATA IS LOST/ },
  ]);
  const other = await inspected(t, [closed(1, 2), reached(3)], yaml(member(1), member(2)));
  t.strictSame([other.losses, other.findings.length], [[], 1]);
  t.match(other.findings, [{ what: alone.missingEnd, nextStep: /entries from a leader/ }]);
  const refused = await inspected(t, [reached(3)]);
  t.strictSame(
    refused.findings.map(({ what }) => what),
    ['the log is missing'],
  );
});

t.test('an only voter trusts its checked commit note over the unchecked one', async (t) => {
  const committed = Object.fromEntries(encodeCommitNote({ index: 2, term: 1 }));
  const endOf = async (texts) =>
    (await inspected(t, [closed(1, 2), reached(3)], { ...committed, ...texts })).missingEnd;
  t.equal(await endOf({}), undefined);
  t.match(await endOf(yaml(member(1), member(2))), /entry 3/);
});

t.test('damage that a start would not read is a warning', async (t) => {
  const saved = await checkpoint(metaAt(3, 1), maxListedDamages + 2);
  const steps = ({ findings }) => [...new Set(findings.map(({ nextStep }) => nextStep))];
  const before = await inspected(t, [
    closed(1, 2, badEntry(1)),
    closed(3, 4),
    open(1, 1, badEntry(1)),
    saved,
  ]);
  t.strictSame(findingsIn(before), ['crash open-1@8', 'warning 1-2@8']);
  t.equal((await inspected(t, [open(1, 1, badEntry(1))])).findings.length, 1, 'reported once');
  t.equal(before.findings[1].nextStep, 'The other files hold the same data');
  const pages = await inspected(t, [closed(1, 4), withBadPages(saved)]);
  t.strictSame(
    [pages.findings.length, steps(pages), pages.losses],
    [maxListedDamages, ['The other files hold the same data'], []],
  );
  const refused = await inspected(t, [closed(5, 5), withBadPages(saved)]);
  t.equal(refused.findings.at(-1).nextStep, 'See the other findings');
});

t.test('damaged pages without another copy are a loss only for an only voter', async (t) => {
  const bad = withBadPages(await checkpoint(metaAt(2, 1)));
  const { findings, losses } = await inspected(t, [lostSnapshot, bad]);
  t.strictSame(
    [losses, findings.length],
    [['no intact copy exists of 1 page of the database "d"'], 3],
  );
  t.match(findings, [
    { what: /incomplete/ },
    { what: losses[0], nextStep: /DATA IS LOST/ },
    { what: /page 1/, nextStep: 'See the other findings' },
  ]);
  const other = await inspected(t, [lostSnapshot, bad], yaml(member(1), member(2)));
  t.match(other.findings[1], { what: losses[0], nextStep: /from the other members/ });
});

t.test('an ID that the log or the members contradict is reported', async (t) => {
  const log = closedWith(change(1, 'voter', 'voter'));
  t.has(await inspected(t, [log], yaml(member(7, 's1'))), { hasWrongId: true, startable: false });
  t.has(await inspected(t, [], yaml(member(7, 's2'), member(2))), { hasWrongId: true });
  const replacement = await inspected(t, [log], yaml(member(7, 's2')));
  t.strictSame(
    [replacement.hasWrongId, replacement.startable, replacement.findings.length],
    [false, true, 1],
  );
});

t.test('an identity is wrong only if no move or replacement explains it', async (t) => {
  const [one, two] = [serversIn('voter'), serversIn('voter', 'voter')];
  const cases = [
    [1n, 's1', one, {}],
    [1n, 'new', one, {}, 'warning', /address new, but its log lists it at s1/],
    [1n, 's2', two, {}],
    [7n, 'new', one, {}],
    [
      7n,
      's2',
      two,
      { votedFor: 1n, members: one },
      'warning',
      /id 7, but its log lists server 2 at s2/,
    ],
    [7n, 's1', two, { members: two }, 'warning', /server 1 at s1/],
    [7n, 's2', two, { votedFor: 2n }, 'error', /server 2 at s2/],
    [7n, 's1', one, { members: one }, 'error', /server 1 at s1/],
  ];
  for (const [id, address, servers, evidence, severity, what] of cases) {
    const findings = identityFindings(
      directory,
      { id, address },
      { servers },
      { members: [], ...evidence },
    );
    t.strictSame(findingsIn({ findings }), severity ? [`${severity} data`] : []);
    if (what) t.match(findings[0].what, what);
  }
});

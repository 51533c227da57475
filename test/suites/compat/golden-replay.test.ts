// Plan: long

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { cNodeMissing, startCNode } from '../interop/c-node.ts';
import { describeResponse } from './describe.ts';
import {
  differencesTable,
  type IntendedDifference,
  intended,
  intendedDifferences,
} from './intended-differences.ts';
import { type Recorded, recording, substituted } from './recordings.ts';
import { type Comparison, expectation, replay } from './replay.ts';

t.setTimeout(300_000);

/**
 * The single-server recordings. Those in a group were recorded on the same server, in this order.
 */
const groups = [
  ['01-handshake'],
  ['02-session'],
  ['03-types'],
  ['04-batches'],
  ['05-errors'],
  ['06-framing'],
  ['07-busy-tx'],
  ['20-go-dqlite-v3', '21-shell-1.11.5'],
] as const;

/** Match the busy timeout with which recording 07 was made. */
const flags = ['--busy-timeout', '300'];

// This validates the replay itself: a C server of the recorded version must return the recorded
// responses.
t.test(
  'a C server gives the recorded answers of its own version',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    for (const files of groups) {
      const node = await startCNode({ directory: await temporaryDirectory(t) });
      t.teardown(() => node.kill());
      for (const file of files) {
        const comparisons = await replay(recording('debian-1.11.1', file), node);
        t.same(comparisons.filter(isDifferent), [], `${file}: ${comparisons.length} answers`);
      }
      await node.kill();
    }
  },
);

t.test(
  'a server gives the recorded answers of C dqlite 1.18.6, except for the intended differences',
  async (t) => {
    const met = new Set<unknown>();
    const casesWithResponse = intendedDifferences.map((row) => row.case);
    for (const files of groups) {
      const daemon = await daemonFor(t, flags);
      for (const file of files) {
        const comparisons = await replay(
          recording('master-1.18.6', file),
          daemon,
          casesWithResponse,
        );
        for (const one of comparisons) met.add(intended(file, one));
        t.same(unexplained(file, comparisons), [], `${file}: ${comparisons.length} answers`);
      }
      await daemon.kill();
    }

    const daemon = await daemonFor(t, flags);
    for (const events of splitByConnection(recording('master-1.18.6', '11-crashes'))) {
      const comparisons = await replay(events, daemon, casesWithResponse);
      for (const one of comparisons) met.add(intended('11-crashes', one));
      t.same(unexplained('11-crashes', comparisons), [], `11-crashes ${events[0]?.connection}`);
    }

    t.same(
      intendedDifferences.filter((row) => isReplayedHere(row) && !met.has(row)),
      [],
      'every intended difference was seen',
    );
  },
);

t.test('test/suites/compat/README.md has all intended differences', (t) => {
  const file = join(import.meta.dirname, 'README.md');
  const begin = '<!-- intended differences -->\n\n';
  const end = '\n\n<!-- end of intended differences -->';
  const table = differencesTable(({ file, case: name, connection }) => {
    const events = recording('master-1.18.6', file).filter(
      (event) =>
        event.direction === 's2c' &&
        event.name === name &&
        (connection === undefined || event.connection === connection),
    );
    const last = events.map(expectation).findLast((received) => received !== undefined);
    return last === undefined ? '' : describeResponse(last);
  });
  const page = readFileSync(file, 'utf8');
  const [from, to] = [page.indexOf(begin) + begin.length, page.indexOf(end)];
  if (t.writeSnapshot) writeFileSync(file, page.slice(0, from) + table + page.slice(to));
  else t.equal(page.slice(from, to), table, 'run this test with TAP_SNAPSHOT=1 to update the page');
  t.end();
});

/**
 * Splits the events by connection, and gives each connection its own database name. Each connection
 * was recorded against a fresh server, but here they all share one.
 */
function splitByConnection(events: readonly Recorded[]): Recorded[][] {
  const connections = [...new Set(events.map(({ connection }) => connection))];
  return connections.map((label, i) => {
    const name = `t${String(i).padStart(2, '0')}x\0`;
    return events
      .filter(({ connection }) => connection === label)
      .map((event) => ({ ...event, bytes: substituted(event.bytes, 'test\0', name) }));
  });
}

/** Cluster recordings are replayed in cluster-replay.test.ts instead. */
function isReplayedHere({ file }: IntendedDifference): boolean {
  return file === '11-crashes' || groups.flat().some((name) => name === file);
}

function isDifferent({ equal, cutShort }: Comparison): boolean {
  return !equal && !cutShort;
}

function unexplained(file: string, comparisons: readonly Comparison[]): Comparison[] {
  return comparisons.filter((one) => isDifferent(one) && intended(file, one) === undefined);
}

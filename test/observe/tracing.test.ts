// Plan: long

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { connect } from '../../src/client/index.ts';
import { daemonFor } from '../support/daemon.ts';
import { type Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

t.setTimeout(240_000);

const tracedLine = /^\d\d:\d\d:\d\d\.\d{6} server \d+ (\w+) +(.*)$/;

/** Returns the trace lines in a server's log. */
function traceOf({ process }: Pick<Node, 'process'>): string[] {
  return process
    .log()
    .split('\n')
    .filter((line) => tracedLine.test(line));
}

/**
 * Strips the time and server from a trace line, leaving for example
 * `requests connection 7 request 12: …`.
 */
function contentOf(line: string): string {
  return line.replace(tracedLine, '$1 $2');
}

/**
 * Replaces each number in a trace line with `#`, so that lines from different runs can be compared.
 */
function patternOf(line: string): string {
  return line.replace(/\d+/g, '#').replace(/ +/g, ' ');
}

/** Checks that `lines` has a match for each pattern, in order, and returns the matching lines. */
function linesInOrder(t: Test, lines: readonly string[], patterns: readonly RegExp[]): string[] {
  let from = 0;
  return patterns.map((pattern) => {
    const at = lines.findIndex((line, i) => i >= from && pattern.test(contentOf(line)));
    if (at < 0) t.fail(`no ${pattern} after line ${from}`, { lines: lines.slice(from) });
    else from = at + 1;
    return lines[at] ?? '';
  });
}

t.test('the trace shows the way of one INSERT through all servers', async (t) => {
  // Disable batching and let the followers catch up, so that the INSERT has a message of its own.
  const cluster = await TestCluster.of(t, 3, ['--trace', '1', '--follower-batch-interval', '0']);
  const database = await connect({ servers: cluster.addresses, database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)');
  await cluster.untilApplied();
  await database.exec("INSERT INTO notes (text) VALUES ('hello')");

  const leader = await cluster.leader();
  const followers = cluster.nodes.filter((node) => node !== leader);
  const lineOf = (part: RegExp) =>
    traceOf(leader)
      .map(contentOf)
      .find((line) => part.test(line)) ?? '';
  await until(
    () => lineOf(/responded after .* lastInsertId=1 rowsAffected=1$/) !== '',
    () => 'the trace of the INSERT has arrived',
  );
  const [, request = ''] =
    /(connection \d+ request \d+): execSql on app: INSERT/.exec(lineOf(/execSql on app: INSERT/)) ??
    [];
  const [, proposal = ''] =
    /(proposal \d+)$/.exec(lineOf(new RegExp(`${request}: sent as proposal`))) ?? [];
  const [, place = ''] =
    /entry (\d+\/\d+)$/.exec(lineOf(new RegExp(`${request}: committed as entry`))) ?? [];
  t.match(place, /^\d+\/\d+$/);

  await t.test('the leader writes a line for each step, in order', async (t) => {
    const chain = linesInOrder(t, traceOf(leader), [
      new RegExp(
        `^requests ${request}: execSql on app: INSERT INTO notes \\(text\\) VALUES \\('hello'\\)$`,
      ),
      new RegExp(`^sql ${request}: ran [\\d.]+ ms on app: INSERT`),
      new RegExp(`^sql ${request}: changed 1 page$`),
      new RegExp(`^sql ${request}: sent as ${proposal}$`),
      new RegExp(`^raft ${proposal} became entry ${place}$`),
      new RegExp(`^peers to \\d: appendEntries .*\\[${place} command \\d+B\\]$`),
      new RegExp(`^peers from \\d: appendEntriesResult .*accepted last=${place.split('/')[0]} `),
      new RegExp(`^raft commits entry ${place}$`),
      new RegExp(`^sql ${request}: committed as entry ${place}$`),
      new RegExp(`^requests ${request}: waited [\\d.]+ ms for the commit$`),
      new RegExp(
        `^requests ${request}: responded after [\\d.]+ ms: result lastInsertId=1 rowsAffected=1$`,
      ),
    ]);
    t.strictSame(chain, [...chain].sort(), 'the two threads use the same time');
    await until(
      () => traceOf(leader).some((line) => contentOf(line).startsWith(`disk append [${place} `)),
      () => 'the leader writes the entry to its disk',
    );
  });

  await t.test('the followers write a line for each step', async (t) => {
    const accepted = new RegExp(
      `^peers to ${leader.id}: appendEntriesResult .*accepted last=${place.split('/')[0]} `,
    );
    const received = new RegExp(
      `^peers from ${leader.id}: appendEntries .*\\[${place} command \\d+B\\]$`,
    );
    const committed = new RegExp(`^raft commits entry ${place}$`);
    const indexOf = (node: Node, pattern: RegExp) =>
      traceOf(node).findIndex((line) => pattern.test(contentOf(line)));
    for (const follower of followers) {
      const taken = `sql app: applying entry ${place}, 1 page`;
      await until(
        () => traceOf(follower).some((line) => contentOf(line) === taken),
        () => `${taken} on ${follower.id}`,
      );
      await until(
        () => indexOf(follower, accepted) >= 0,
        () => `server ${follower.id} acknowledges the entry`,
      );
      linesInOrder(t, traceOf(follower), [
        received,
        new RegExp(`^disk append \\[${place} command \\d+B\\], durable after [\\d.]+ ms$`),
        accepted,
      ]);
      linesInOrder(t, traceOf(follower), [received, committed]);
    }
    // The quorum needs only one follower. The other may learn of the commit while it is still
    // writing.
    t.ok(followers.some((node) => indexOf(node, accepted) < indexOf(node, committed)));
  });

  await t.test('the servers write every line that docs/operations/tracing.md shows', async (t) => {
    const update = "UPDATE notes SET text = 'late' WHERE id = 1";
    let waiting: Promise<unknown> | undefined;
    await database.transaction(async () => {
      waiting = database.exec(update);
      await until(
        () => traceOf(leader).some((line) => line.endsWith('waits for the write lock')),
        () => 'a writer that waits',
      );
    });
    await waiting;
    const page = readFileSync(
      join(import.meta.dirname, '../../docs/operations/tracing.md'),
      'utf8',
    );
    const examples = page.split('\n').filter((line) => tracedLine.test(line));
    t.ok(examples.length > 5);
    const missing = () => {
      const written = new Set(cluster.nodes.flatMap(traceOf).map(patternOf));
      return examples.filter((line) => !written.has(patternOf(line)));
    };
    await until(
      () => missing().length === 0,
      () => missing().join('\n'),
    );
  });
});

t.test('a server without --trace writes no trace', async (t) => {
  const server = await daemonFor(t, ['--log-level', 'debug']);
  const database = await connect({ servers: [server.address], database: 'app' });
  await database.exec('CREATE TABLE notes (text)');
  database.close();
  await server.stop();
  t.match(server.log(), /"stopped"/);
  t.strictSame(traceOf({ process: server }), []);
});

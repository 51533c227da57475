import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { Databases } from '../../src/admin/databases.ts';
import { LeaderAccess } from '../../src/admin/leader-access.ts';
import { findArchives } from '../../src/archive/format/find-archive.ts';
import { SqlRunner } from '../../src/cli/sql-runner.ts';
import { askControl } from '../../src/observe/control.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { dqlited } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { until } from '../support/until.ts';

const untilAfter = (timeMs) =>
  until(
    () => Date.now() > timeMs,
    () => 'the clock advances',
  );

/** Starts a server with an archive, and returns the commands that work on it. */
export async function siteFor(t: Test, flags: readonly string[] = []) {
  const [archive, directory] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const data = await temporaryDirectory(t);
  const archiving = ['--backup-to', archive, '--backup-interval', '100'];
  const daemon = await startDaemon({ directory: data, flags: [...archiving, ...flags] });
  t.teardown(() => daemon.kill());
  const location = { to: archive, environment: {} };
  const [from, servers] = [
    ['--from', archive],
    ['--servers', daemon.address],
  ];
  let [dumpCount, tick] = [0, 0];
  const succeeding = async (args) => {
    const { code, err, out } = await dqlited(args);
    if (code !== 0) throw new Error(`dqlited ${args.join(' ')}: ${err}`);
    return out;
  };
  const history = async (database, ...more) => {
    const out = await succeeding(['history', database, ...from, '--json', ...more]);
    return out.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
  };
  /** Runs each step, and rolls it back if it fails. */
  const steps = async (database, scripts) => {
    const runner = new SqlRunner([daemon.address], database);
    const connection = await runner.connect(undefined);
    for (const step of scripts) {
      await connection.exec(step, []).catch(() => connection.exec('ROLLBACK', []).catch(() => {}));
    }
    runner.close();
  };
  const site = {
    daemon,
    directory,
    from,
    servers,
    history,
    /** Runs scripts with `dqlited sql`, and returns the rows as CSV without a header. */
    sql: async (database, ...scripts) =>
      (
        await succeeding(['sql', ...servers, database, '.mode list', '.headers off', ...scripts])
      ).trim(),
    steps,
    /** Runs `work`, waits until the archive has its writes, and returns the flags that select them. */
    period: async (work) => {
      // --since is inclusive, and the previous commit may be from this very millisecond.
      await untilAfter(Date.now());
      const since = new Date().toISOString();
      await work();
      const untilMs = Date.now();
      // A later write shows `history` at once that it need not wait for the archive.
      await untilAfter(untilMs + 1);
      await steps('clock', [`PRAGMA user_version = ${++tick}`]);
      const { lastIndex } = await askControl(data, 'status', 10_000);
      await until(
        async () => {
          const [found] = await findArchives(location);
          return (
            found !== undefined && (await (await found.newestTimeline()).end()).index >= lastIndex
          );
        },
        () => 'the archive has every write',
      );
      return ['--since', since, '--until', new Date(untilMs).toISOString()];
    },
    /** Drops databases and takes a snapshot, so that later commands have less to replay. */
    startAfresh: async (names) => {
      await Promise.all(
        names.map((name) => steps(name, ['BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'])),
      );
      await succeeding(['backup', 'snapshot', ...servers]);
    },
    /** Runs scripts, and returns the commits that they made. */
    commits: async (database, ...scripts) =>
      history(database, ...(await site.period(() => site.sql(database, ...scripts)))),
    undo: (database, id, ...more) => dqlited(['undo', database, id, ...from, ...servers, ...more]),
    dump: async (database) => {
      const file = join(directory, `${++dumpCount}.db`);
      const leader = new LeaderAccess([daemon.address], connectTo, undefined);
      await writeFile(file, new Databases(leader).file(database));
      return file;
    },
  };
  return site;
}

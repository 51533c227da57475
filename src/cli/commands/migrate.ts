import { type Command, Option } from 'commander';
import { askForSettings } from '../../admin/database-settings.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { escapedBreaks } from '../../base/json.ts';
import {
  databasesMatching,
  forEachDatabase,
  leaderFor,
  type NewSession,
} from '../each-database.ts';
import { explain } from '../failure.ts';
import type { Migration } from '../migrate/migration-files.ts';
import { describeIgnored, readMigrationFolder } from '../migrate/migration-folder.ts';
import { compareNames } from '../migrate/migration-names.ts';
import { HistoryConflict, type Plan, RefusedFile } from '../migrate/migration-plan.ts';
import { isDone, Migrator, type MigratorOptions } from '../migrate/migrator.ts';
import { type Rehearsal, rehearsalsAtOnce, rehearse } from '../migrate/rehearsal.ts';
import { rehearsalText } from '../migrate/rehearsal-text.ts';
import { groupedBy, someOf } from '../migrate/some-of.ts';
import { StepProgress } from '../output/step-progress.ts';
import { textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parsePath, type ServersOptions, withServers } from '../shared-options.ts';

interface MigrateOptions extends ServersOptions {
  readonly each?: boolean;
  readonly baseline?: string;
  readonly dryRun?: boolean;
  readonly rehearse?: boolean;
  readonly json?: boolean;
}

const fileTimeoutMs = 3_600_000;

const outcomeTexts: Record<Rehearsal['outcome'], string> = {
  migrates: 'would be migrated',
  fails: 'would fail',
  current: 'already up to date',
  dropped: 'dropped meanwhile',
  unknown: 'could not be rehearsed',
};

/** Adds `dqlited migrate`, which applies a folder of SQL files to one database or to many. */
export function addMigrateCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('migrate')
    .description('apply a folder of .sql files to one database or to many, each file once')
    .argument('<database>', 'name of the database or, with --each, a pattern')
    .argument('<dir>', 'the folder with the .sql files', parsePath)
    .option('--each', 'migrate all databases that match the pattern, in which * is any text')
    .option(
      '--baseline <FILE>',
      'for a database whose history is unknown: record the files up to this one as applied, without running them',
    )
    .option('--dry-run', 'show which databases are at which step, and change nothing')
    .addOption(
      new Option(
        '--rehearse',
        'run the pending files on the current data, report what would fail or be lost, and keep nothing',
      ).conflicts('dryRun'),
    )
    .option('--json', 'with --rehearse, print the findings for each database as JSON')
    .addHelpText(
      'after',
      `
Files apply as the folder's tool would apply them, or else by number. Rollback SQL
is ignored: *.down.sql files, and sections such as "-- migrate:down".
Each file runs in one transaction, which also records it in the table
dqlited_migrations. After a failure, run the command again to continue.
--timeout applies to each file in each database.

Examples:
  dqlited migrate app migrations
  dqlited migrate --each 'tenant-*' migrations --rehearse
  dqlited migrate app migrations --baseline 0003_orders.sql`,
    );
  withServers(command, fileTimeoutMs).action(
    async (target: string, directory: string, options: MigrateOptions) => {
      const { dial, each = false, servers, timeout: timeoutMs } = options;
      if (options.json && !options.rehearse) throw new UsageError('--json needs --rehearse');
      if (!each && target.includes('*'))
        throw new UsageError(`"${target}" looks like a pattern: add --each`);
      const folder = await readMigrationFolder(directory);
      for (const line of describeIgnored(folder.ignored)) say(terminal, line);
      // One database's table is stale after `drizzle-kit push`, but no one file is right for many that differ.
      const files = baselineOf(folder.migrations, options.baseline);
      const baseline = { files, overrulesHistory: !each };
      // A wrong address fails here at once, whereas the migration itself waits out a failover.
      if (!each) await leaderFor(options).withConnection(async () => {});
      const names = each ? await databasesMatching(options, target) : [target];
      const leader = new LeaderAccess(servers, dial, undefined);
      const shared = { folder, baseline, leader, timeoutMs, creates: !each };
      await new MigrateRun(terminal, options, shared).run(names.sort(compareNames));
    },
  );
}

function baselineOf(migrations: readonly Migration[], file: string | undefined): Migration[] {
  if (file === undefined) return [];
  const path = `/${file.normalize().replace(/\/$/, '')}`;
  const at = migrations.findIndex(({ name }) =>
    [name, name.split('/')[0]].some((one) => path.endsWith(`/${one}`)),
  );
  if (at < 0) throw new UsageError(`--baseline names ${file}, which is not among the migrations`);
  return migrations.slice(0, at + 1);
}

/** One run of the command, which checks every database before it changes any. */
class MigrateRun {
  readonly #terminal: Terminal;
  readonly #options: MigrateOptions;
  readonly #shared: MigratorOptions;
  readonly #progress: StepProgress;
  /** The message for each database that has failed. */
  readonly #failures = new Map<string, string>();

  constructor(terminal: Terminal, options: MigrateOptions, shared: MigratorOptions) {
    this.#terminal = terminal;
    this.#options = options;
    this.#shared = shared;
    this.#progress = new StepProgress(terminal);
  }

  async run(names: readonly string[]): Promise<void> {
    const plans = new Map<string, Plan>();
    const conflicts: HistoryConflict[] = [];
    const refusals: RefusedFile[] = [];
    await this.#forEach('checking', names, async (name, newSession) => {
      try {
        plans.set(name, await new Migrator(newSession, this.#shared).plan());
      } catch (error) {
        if (error instanceof RefusedFile) refusals.push(error);
        if (error instanceof HistoryConflict) conflicts.push(error);
        throw error;
      }
    });
    // A tenant can edit its own record, so only a majority shows that the folder is at fault.
    if (refusals.length > names.length / 2) throw refusals[0];
    const checked = names.flatMap((name) => {
      const plan = plans.get(name);
      return plan === undefined ? [] : [[name, plan] as const];
    });
    const records = conflicts.length + checked.filter(([, plan]) => hasRecord(plan)).length;
    const isFolderAtFault = conflicts.length > records / 2;
    this.#sayGrouped(checked.flatMap(([name, { note }]) => (note ? [[name, note]] : [])));
    // A rehearsal has these in its report.
    if (isFolderAtFault || !this.#options.rehearse) this.#sayGrouped([...this.#failures]);
    const isNew = await this.#isNew(checked);
    if (isNew && (this.#options.dryRun || this.#options.rehearse))
      this.#say(`${names[0]} does not exist, and would be created`);
    if (this.#options.dryRun) return this.#show(checked);
    if (isFolderAtFault) {
      const where = this.#options.each ? ` in ${conflicts.length} of ${records} databases` : '';
      throw new Failure(
        `the folder does not match what was applied${where}, so nothing was changed`,
      );
    }
    const due = new Map(checked.filter(([, plan]) => !isDone(plan)));
    if (this.#options.rehearse) return this.#rehearse(names, [...due.keys()]);
    const migrated = await this.#migrate(due, isNew);
    const failed = this.#failures.size;
    const summary = this.#options.each
      ? `${migrated} migrated, ${checked.length - due.size} already up to date, ${failed} failed`
      : `${names[0]} is ${failed > 0 ? 'not ' : ''}up to date`;
    if (failed > 0) throw new Failure(`${summary}: fix the cause, and run this again to continue`);
    say(this.#terminal, summary);
  }

  /** Returns true if the first step creates the database. A leader that runs C dqlite cannot tell. */
  async #isNew([first]: readonly (readonly [string, Plan])[]): Promise<boolean> {
    if (this.#options.each || !first || first[1].last !== undefined || isDone(first[1]))
      return false;
    const asked = askForSettings(leaderFor(this.#options), first[0]);
    return (await asked.catch(() => 'unknown')) === undefined;
  }

  /** Returns the number of databases that are now up to date. */
  async #migrate(due: ReadonlyMap<string, Plan>, isNew: boolean): Promise<number> {
    let [migrated, steps] = [0, 0];
    const warnings: [string, string][] = [];
    const work = async (name: string, newSession: NewSession): Promise<void> => {
      const migrator = new Migrator(newSession, this.#shared);
      const onStep = ({ last = 'the start' }: Plan): void => {
        if (isNew && ++steps === 1) this.#say(`created the database ${name}`);
        if (!this.#options.each) this.#say(`${name} is now at ${last}`);
      };
      try {
        if (await migrator.migrate(due.get(name) as Plan, onStep)) migrated++;
        else this.#say(`${name}: skipped, because it has been dropped`);
      } finally {
        for (const { file, kind, name: object, until } of migrator.vanished) {
          const remedy = until ? `${until} will create it again` : 'create it again in a new file';
          warnings.push([
            name,
            `${file} dropped the ${kind} ${object} along with its table: ${remedy}`,
          ]);
        }
      }
    };
    await this.#forEach('migrating', [...due.keys()], work, (name, message) =>
      this.#say(`${name}: ${message}`),
    ).finally(() => this.#sayGrouped(warnings));
    return migrated;
  }

  async #rehearse(names: readonly string[], due: readonly string[]): Promise<void> {
    const found = new Map<string, Rehearsal>();
    for (const [database, error] of this.#failures)
      found.set(database, { database, outcome: 'fails', error });
    await this.#forEach(
      'rehearsing',
      due,
      async (name, newSession) =>
        void found.set(name, await rehearse(name, newSession, this.#shared)),
      (database, error) => found.set(database, { database, outcome: 'unknown', error }),
      rehearsalsAtOnce,
    );
    const all = names.map(
      (database): Rehearsal => found.get(database) ?? { database, outcome: 'current' },
    );
    const { each = false, json } = this.#options;
    await print(
      this.#terminal,
      json ? `${escapedBreaks(JSON.stringify(all, undefined, 2))}\n` : rehearsalText(all, each),
    );
    const outcomes = groupedBy(all, ({ outcome }) => outcomeTexts[outcome]);
    const counts = outcomes.map(([text, { length }]) => `${each ? length : names[0]} ${text}`);
    const summary = `${counts.join(', ')}; nothing was changed`;
    if (all.some(({ error }) => error !== undefined)) throw new Failure(summary);
    say(this.#terminal, summary);
  }

  async #show(plans: readonly (readonly [string, Plan])[]): Promise<void> {
    const rows = plans.map(([name, { baseline, last = 'none', pending }]) => [
      name,
      baseline.length > 0 ? `${last} (baseline)` : last,
      String(pending.length),
      pending[0]?.name ?? '',
    ]);
    await print(this.#terminal, textTable(['DATABASE', 'LAST APPLIED', 'PENDING', 'NEXT'], rows));
    const counts = new Map<string, number>();
    for (const [, step = ''] of rows) counts.set(step, (counts.get(step) ?? 0) + 1);
    const steps = [...counts].sort(([a], [b]) => compareNames(a, b));
    if (rows.length > 1) this.#say(steps.map(([step, count]) => `${count} at ${step}`).join(', '));
    const { size } = this.#failures;
    if (size > 0) throw new Failure(`${size} of ${size + rows.length} would be refused`);
  }

  #forEach(
    activity: string,
    names: readonly string[],
    work: (name: string, newSession: NewSession) => Promise<void>,
    onFailure?: (name: string, message: string) => void,
    concurrency?: number,
  ): Promise<void> {
    let done = 0;
    const show = (): void =>
      this.#progress.show(
        this.#options.each ? `${activity}: ${done} of ${names.length} databases` : activity,
      );
    show();
    return forEachDatabase(
      names,
      this.#options,
      (name, newSession) =>
        work(name, newSession).finally(() => {
          done++;
          show();
        }),
      (name, error) => {
        const { line = '' } = explain(error, {});
        this.#failures.set(name, line);
        onFailure?.(name, line);
      },
      concurrency,
    ).finally(() => this.#progress.end());
  }

  /** Prints each message once, because a thousand databases may all report the same. */
  #sayGrouped(messages: readonly (readonly [database: string, message: string])[]): void {
    for (const [message, group] of groupedBy(messages, ([, message]) => message))
      this.#say(`${someOf(group.map(([name]) => name))}: ${message}`);
  }

  #say(line: string): void {
    this.#progress.clear();
    say(this.#terminal, line);
  }
}

function hasRecord({ baseline, last }: Plan): boolean {
  return last !== undefined && baseline.length === 0;
}

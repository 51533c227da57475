import type { Command } from 'commander';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { databasesMatching, forEachDatabase, leaderFor } from '../each-database.ts';
import { explain } from '../failure.ts';
import type { Migration } from '../migrate/migration-files.ts';
import { describeIgnored, readMigrationFolder } from '../migrate/migration-folder.ts';
import { compareNames } from '../migrate/migration-names.ts';
import { HistoryConflict, type Plan, RefusedFile } from '../migrate/migration-plan.ts';
import { Migrator, type MigratorOptions } from '../migrate/migrator.ts';
import { someOf } from '../migrate/some-of.ts';
import { StepProgress } from '../output/step-progress.ts';
import { textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parsePath, type ServersOptions, withServers } from '../shared-options.ts';

interface MigrateOptions extends ServersOptions {
  readonly each?: boolean;
  readonly baseline?: string;
  readonly dryRun?: boolean;
}

const fileTimeoutMs = 3_600_000;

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
      'the last file that a database already has, if it has tables but no record of migrations',
    )
    .option('--dry-run', 'show which databases are at which step, and change nothing')
    .addHelpText(
      'after',
      `
Files apply in the order of drizzle-kit's journal, or else of their names. Down sections and *.down.sql are
ignored. Each file runs in one transaction, which also records it in the table dqlited_migrations. After a
failure, run the command again to continue. --timeout applies to each file in each database.

Examples:
  dqlited migrate app migrations
  dqlited migrate --each 'tenant-*' migrations --dry-run
  dqlited migrate app migrations --baseline 0003_orders.sql`,
    );
  withServers(command, fileTimeoutMs).action(
    async (target: string, directory: string, options: MigrateOptions) => {
      const { dial, each = false, servers, timeout: timeoutMs } = options;
      if (!each && target.includes('*'))
        throw new UsageError(`"${target}" looks like a pattern: add --each`);
      const folder = await readMigrationFolder(directory);
      for (const line of describeIgnored(folder.ignored)) say(terminal, line);
      const baseline = baselineOf(folder.migrations, options.baseline);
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
  readonly #failures: Error[] = [];

  constructor(terminal: Terminal, options: MigrateOptions, shared: MigratorOptions) {
    this.#terminal = terminal;
    this.#options = options;
    this.#shared = shared;
    this.#progress = new StepProgress(terminal);
  }

  async run(names: readonly string[]): Promise<void> {
    const plans = new Map<string, Plan>();
    const conflicts = new Map<string, string[]>();
    let refusal: RefusedFile | undefined;
    await this.#forEach('checking', names, async (name, migrator) => {
      try {
        plans.set(name, await migrator.plan());
      } catch (error) {
        if (error instanceof RefusedFile) {
          refusal ??= error;
          return;
        }
        if (!(error instanceof HistoryConflict)) throw error;
        this.#failures.push(error);
        const group = conflicts.get(error.message) ?? [];
        group.push(name);
        conflicts.set(error.message, group);
      }
    });
    if (refusal !== undefined) throw refusal;
    // If the folder is at fault, a thousand databases report the same.
    for (const [message, group] of conflicts) this.#say(`${someOf(group)}: ${message}`);
    const checked = names.flatMap((name) => {
      const plan = plans.get(name);
      return plan === undefined ? [] : [[name, plan] as const];
    });
    if (this.#options.dryRun) return this.#show(checked);
    const differing = [...conflicts.values()].flat().length;
    const records = differing + checked.filter(([, plan]) => hasRecord(plan)).length;
    if (differing > records / 2) {
      const where = this.#options.each ? ` in ${differing} of ${records} databases` : '';
      throw new Failure(
        `the folder does not match what was applied${where}, so nothing was changed`,
      );
    }
    const due = checked.filter(([, plan]) => !isDone(plan)).map(([name]) => name);
    let migrated = 0;
    await this.#forEach('migrating', due, async (name, migrator) => {
      if (await this.#migrate(name, migrator, plans.get(name))) migrated++;
    });
    const failed = this.#failures.length;
    const summary = this.#options.each
      ? `${migrated} migrated, ${checked.length - due.length} already up to date, ${failed} failed`
      : `${names[0]} is ${failed > 0 ? 'not ' : ''}up to date`;
    if (failed > 0) throw new Failure(`${summary}: fix the cause, and run this again to continue`);
    say(this.#terminal, summary);
  }

  /** Returns false if the database has been dropped. */
  async #migrate(name: string, migrator: Migrator, first: Plan | undefined): Promise<boolean> {
    let plan = first;
    while (plan !== undefined && !isDone(plan)) {
      plan = await migrator.step(plan);
      if (plan === undefined) this.#say(`${name}: skipped, because it has been dropped`);
      else if (!this.#options.each) this.#say(`${name} is now at ${plan.last ?? 'the start'}`);
    }
    return plan !== undefined;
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
    const { length } = this.#failures;
    if (length > 0) throw new Failure(`${length} of ${length + rows.length} would be refused`);
  }

  #forEach(
    activity: string,
    names: readonly string[],
    work: (name: string, migrator: Migrator) => Promise<void>,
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
        work(name, new Migrator(newSession, this.#shared)).finally(() => {
          done++;
          show();
        }),
      (name, error) => {
        this.#failures.push(error);
        this.#say(`${name}: ${explain(error, {}).line}`);
      },
    ).finally(() => this.#progress.end());
  }

  #say(line: string): void {
    this.#progress.clear();
    say(this.#terminal, line);
  }
}

function isDone({ baseline, pending }: Plan): boolean {
  return baseline.length + pending.length === 0;
}

function hasRecord({ baseline, last }: Plan): boolean {
  return last !== undefined && baseline.length === 0;
}

import type { Command } from 'commander';
import { databasesPerList, type ListedDatabase } from '../../admin/database-list.ts';
import type { Settings } from '../../admin/database-settings.ts';
import { Databases } from '../../admin/databases.ts';
import { LeaderAccess } from '../../admin/leader-access.ts';
import { releaseLease } from '../../admin/leases.ts';
import { UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import {
  databaseSettingTable,
  inheritedValue,
  unknownSetting,
} from '../../protocol/database-settings.ts';
import { signalOf } from '../../wire/deadline.ts';
import { type ConfirmOptions, confirm, wouldAsk, yesOption } from '../confirm.ts';
import { megabytes } from '../output/megabytes.ts';
import { textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { type ServersOptions, withJson, withServers } from '../shared-options.ts';
import { addUsage, sayFinalUsage } from './database-usage.ts';

const readTimeoutMs = 10_000;
const setTimeoutMs = 30_000;
const changeTimeoutMs = 3_600_000;

/** Adds `dqlited database ...`, the commands that operate on whole databases. */
export function addDatabaseCommands(program: Command, terminal: Terminal): void {
  const group = program
    .command('database')
    .description('list, create, copy, rename and drop databases, and change their settings');
  addList(group, terminal);
  addUsage(group, terminal);
  addSettings(group, terminal);
  withServers(group.command('create'), setTimeoutMs)
    .description('create an empty database')
    .argument('<name>', 'the database')
    .action(async (name: string, options: ServersOptions) => {
      await databases(options).create(name);
      say(terminal, `created ${name}`);
    });
  withServers(group.command('drop'), changeTimeoutMs)
    .description('delete a database and all its contents')
    .argument('<name>', 'the database')
    .addOption(yesOption('deleting the database'))
    .action(async (name: string, options: ServersOptions & ConfirmOptions) => {
      if (options.yes !== true && terminal.in.isTTY !== true) {
        throw new UsageError(`this deletes ${name} and everything in it: add --yes if you mean it`);
      }
      const warning = `This deletes everything in ${name}.`;
      await confirm(terminal, options, {
        warning,
        database: name,
        declined: 'nothing was dropped',
      });
      const totals = await databases(options).drop(name);
      say(terminal, `dropped ${name}`);
      sayFinalUsage(terminal, name, totals);
    });
  withServers(group.command('copy'), changeTimeoutMs)
    .description('copy a database to a new name')
    .argument('<name>', 'the database')
    .argument('<new>', 'the name of the copy')
    .action(async (from: string, to: string, options: ServersOptions) => {
      await databases(options).copy(from, to);
      say(terminal, `copied ${from} to ${to}`);
    });
  withServers(group.command('rename'), changeTimeoutMs)
    .description('rename a database; writes to it are blocked in the meantime')
    .argument('<name>', 'the database')
    .argument('<new>', 'the new name')
    .action(async (from: string, to: string, options: ServersOptions) => {
      const totals = await databases(options).rename(from, to);
      say(terminal, `${from} is now ${to}`);
      sayFinalUsage(terminal, from, totals);
    });
  withServers(group.command('release'), changeTimeoutMs)
    .description('make the holder of a lease (dqlited run --exclusive) hand over to a standby')
    .argument('<name>', 'the database')
    .action(async (name: string, options: ServersOptions) => {
      const next = await releaseLease(leaderOf(options), name, (holder) =>
        say(terminal, `waiting for ${holder} to stop, or for its lease to expire`),
      );
      say(
        terminal,
        `${name} is ${next === undefined ? 'released, and no standby was waiting, so the same instance starts its program again if it is still running' : `now leased to ${next}`}`,
      );
    });
  withServers(group.command('vacuum'), changeTimeoutMs)
    .description('reclaim the space left by deleted rows')
    .argument('<name>', 'the database')
    .action(async (name: string, options: ServersOptions) => {
      const { before, after } = await databases(options).vacuum(name);
      say(terminal, `${name} now takes ${after} bytes (was ${before})`);
    });
}

function addList(group: Command, terminal: Terminal): void {
  withJson(withServers(group.command('list'), readTimeoutMs))
    .description(
      'list the databases with their size, table count, a hash of the schema, and the time of the last write',
    )
    .action(async (options: ServersOptions & { readonly json?: boolean }) => {
      const listed = await listAll(options);
      await print(terminal, options.json ? `${toJson(listed.map(asJson))}\n` : tableOf(listed));
    });
}

/** Each page has the whole timeout, so that the number of databases cannot exhaust it. */
async function listAll(options: ServersOptions): Promise<ListedDatabase[]> {
  const pages: (readonly ListedDatabase[])[] = [];
  do {
    const leader = leaderOf(options);
    const after = pages.at(-1)?.at(-1)?.exactName;
    const page = { withSchemas: true, after, limit: databasesPerList };
    pages.push(await leader.withRetries(() => leader.listDatabases(page)));
  } while (pages.at(-1)?.length === databasesPerList);
  return pages.flat();
}

interface SettingsOptions extends ServersOptions, ConfirmOptions {
  readonly default?: boolean;
  readonly json?: boolean;
}

function addSettings(group: Command, terminal: Terminal): void {
  const get = withJson(withServers(group.command('get'), readTimeoutMs))
    .description('show the settings of a database')
    .argument('[name]', 'the database')
    .argument('[setting]', 'print only the value of this setting')
    .option('--default', "show the cluster's defaults instead, and take no name")
    .action(async () => {
      const options: SettingsOptions = get.opts();
      const [name, setting] = argumentsOf(get, []);
      const all = await (name === undefined
        ? databases(options).defaults()
        : databases(options).settings(name));
      await print(terminal, textOfSettings(all, setting, options.json === true));
    });
  const help = Object.entries(databaseSettingTable).map(
    ([setting, { doc, values }]) => `  ${`${setting} ${values.join('|')}`.padEnd(35)}${doc}`,
  );
  const set = withServers(group.command('set'), setTimeoutMs)
    .description('change a setting of a database across the cluster')
    .usage('[options] <name | --default> <setting> <value>')
    .argument('[name]', 'the database')
    .argument('[setting]', 'see below')
    .argument('[value]', `the new value, or "${inheritedValue}" to remove the one that was set`)
    .option('--default', 'set the value for all databases that have none of their own')
    .addOption(yesOption('deleting a change feed'))
    .addHelpText(
      'after',
      `\nSettings (the first value is the built-in default):\n${help.join('\n')}`,
    )
    .action(() => {
      const [name, setting = '', value = ''] = argumentsOf(set, ['setting', 'value']);
      return changeSetting(terminal, name, { name: setting, value }, set.opts());
    });
}

/**
 * Returns a command's arguments. The first is the name of the database, or undefined if `--default`
 * takes its place.
 * @param required the arguments that must follow the name
 */
function argumentsOf(command: Command, required: readonly string[]): (string | undefined)[] {
  const all = command.opts().default ? [undefined, ...command.args] : command.args;
  if (all.length > command.registeredArguments.length)
    throw new UsageError('--default applies to all databases: leave out the name');
  const missing = ['name', ...required][all.length];
  if (missing !== undefined) command.error(`error: missing required argument '${missing}'`);
  return all;
}

/** @param database undefined to change the default */
async function changeSetting(
  terminal: Terminal,
  database: string | undefined,
  { name, value }: { readonly name: string; readonly value: string },
  options: SettingsOptions,
): Promise<void> {
  const subject = database ?? 'every database without a value of its own';
  if (
    name === 'changes' &&
    wouldAsk(terminal, options) &&
    (await endsFeed(database, value, options))
  ) {
    const warning = `This deletes the change feed of ${subject}, so its readers cannot resume.`;
    await confirm(terminal, options, { warning, declined: 'nothing was changed' });
  }
  const cluster = databases(options);
  const after = await (database === undefined
    ? cluster.defaults({ name, value })
    : cluster.set(database, name, value));
  say(terminal, `${subject} has ${name} ${after[name]} now`);
  const warning = await cluster.warningAbout(name, value);
  if (warning !== undefined) say(terminal, `warning: ${warning}`);
}

async function endsFeed(
  database: string | undefined,
  value: string,
  options: ServersOptions,
): Promise<boolean> {
  const cluster = databases(options);
  if (value !== 'off' && value !== inheritedValue) return false;
  if (database === undefined) return (await cluster.defaults()).changes === 'on';
  if ((await cluster.settings(database)).changes !== 'on') return false;
  return value === 'off' || (await cluster.defaults()).changes === 'off';
}

function textOfSettings(all: Settings, only: string | undefined, asJson: boolean): string {
  if (only === undefined) {
    return asJson ? `${toJson(all)}\n` : textTable(['SETTING', 'VALUE'], Object.entries(all));
  }
  if (!Object.hasOwn(all, only)) {
    throw new UsageError(unknownSetting(Object.keys(all)));
  }
  return `${asJson ? toJson(all[only]) : all[only]}\n`;
}

function asJson({ name, schema, sizeBytes, tables, usedBytes, writtenMs }: ListedDatabase) {
  const lastWrite = writtenMs === undefined ? null : new Date(writtenMs).toISOString();
  return {
    name,
    sizeBytes,
    usedBytes: usedBytes ?? null,
    tables,
    schema: schema ?? null,
    lastWrite,
  };
}

function tableOf(databases: readonly ListedDatabase[]): string {
  const rows = databases.map(({ name, schema, sizeBytes, tables, usedBytes, writtenMs }) => [
    name,
    megabytes(sizeBytes),
    usedBytes === undefined ? 'unknown' : megabytes(usedBytes),
    String(tables),
    schema ?? 'unknown',
    writtenMs === undefined ? 'before the leader started' : new Date(writtenMs).toISOString(),
  ]);
  return textTable(['NAME', 'SIZE', 'USED', 'TABLES', 'SCHEMA', 'LAST WRITE'], rows);
}

function leaderOf({ servers, dial, timeout }: ServersOptions): LeaderAccess {
  return new LeaderAccess(servers, dial, signalOf({ timeoutMs: timeout }));
}

function databases(options: ServersOptions): Databases {
  return new Databases(leaderOf(options));
}

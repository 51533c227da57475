import type { Command } from 'commander';
import { Failure, UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import type { SettingStatus } from '../../observe/live-settings.ts';
import { Refusal } from '../../observe/operation-row.ts';
import { fileKeyOf, settingNamed } from '../../settings/options.ts';
import { mergedItems, serverTable } from '../output/server-table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import {
  allReplies,
  failureText,
  type RunningServer,
  type RunningServerOptions,
  selectedServers,
  withRunningServer,
} from '../running-server.ts';
import { withJson } from '../shared-options.ts';

interface SettingsOptions extends RunningServerOptions {
  readonly json?: boolean;
}

const timeoutMs = 5000;

/**
 * Adds `dqlited settings`, which shows the running server's settings and can change some of them.
 */
export function addSettingsCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('settings')
    .argument('[NAME]', 'a setting, named as in the configuration file')
    .argument('[VALUE]', 'the new value, which lasts until the server restarts')
    .description("show a server's settings, or change one at runtime")
    .addHelpText(
      'after',
      `
Changes are lost when the server restarts. To keep one, also add it to the configuration file.
With --servers, the command applies to each of those servers.

Examples:
  dqlited settings
  dqlited settings log-level debug
  dqlited settings slow-statement 100`,
    );
  withJson(withRunningServer(command, timeoutMs)).action(
    async (key: string | undefined, value: string | undefined, options: SettingsOptions) => {
      const servers = await selectedServers(options, terminal.environment);
      const { failures, replies } = await allReplies(servers, (server) => server.ask('settings'));
      const named = mergedItems(replies).filter(
        ({ name }) => key === undefined || name === settingNamed(key),
      );
      const [setting] = named;
      if (setting === undefined) {
        throw new UsageError(`there is no setting "${key}": \`dqlited settings\` lists them`);
      }
      if (value === undefined) await show(terminal, named, options.json === true);
      else {
        for (const { server } of replies) {
          const problem = await change(server, setting.name, value);
          if (problem !== undefined) throw new UsageError(`${key}: ${problem}`);
          const subject = server.address ?? 'the server';
          say(terminal, `${key} is ${value} until ${subject} restarts`);
        }
      }
      if (failures.length === 0) return;
      const omitted = value === undefined ? 'not shown' : 'not changed';
      throw new Failure(`some servers were ${omitted}: ${failureText(failures)}`);
    },
  );
}

/** Returns the reason if the server rejects the value. */
async function change(
  server: RunningServer,
  name: string,
  value: string,
): Promise<string | undefined> {
  try {
    return (await server.ask('change', name, value)).problem;
  } catch (error) {
    if (error instanceof Refusal && error.code === 'BAD_SETTING') return error.message;
    throw error;
  }
}

async function show(
  terminal: Terminal,
  settings: readonly SettingStatus[],
  isJson: boolean,
): Promise<void> {
  if (isJson) return print(terminal, `${toJson(settings)}\n`);
  const table = serverTable(
    ['SETTING', 'VALUE', 'CHANGES'],
    settings,
    ({ name, value, live, changed }) => [
      fileKeyOf(name),
      `${value ?? '-'}${changed ? ' (changed)' : ''}`,
      live ? 'while the server runs' : 'with a restart',
    ],
  );
  await print(terminal, table);
}

import type { Command } from 'commander';
import { UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import type { SettingStatus } from '../../operations/observe/live-settings.ts';
import { fileKeyOf, settingNamed } from '../../operations/settings/options.ts';
import { askLocalServer, type LocalServerOptions, withLocalServer } from '../local-server.ts';
import { textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { withJson } from '../shared-options.ts';

interface SettingsOptions extends LocalServerOptions {
  readonly json?: boolean;
}

const TIMEOUT_MS = 5000;

/**
 * Adds `dqlited settings`, which shows the running server's settings and can change some of them.
 */
export function addSettingsCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('settings')
    .argument('[NAME]', 'a setting, named as in the configuration file')
    .argument('[VALUE]', 'the new value, which lasts until the server restarts')
    .description('show the settings of the local server, or change one at runtime')
    .addHelpText(
      'after',
      `
Changes are lost when the server restarts. To keep one, also add it to the configuration file.

Examples:
  dqlited settings
  dqlited settings log-level debug
  dqlited settings slow-statement 100`,
    );
  withJson(withLocalServer(command, TIMEOUT_MS)).action(
    async (key: string | undefined, value: string | undefined, options: SettingsOptions) => {
      const settings = await askLocalServer(options, terminal.environment, 'settings');
      const named = settings.filter(({ name }) => key === undefined || name === settingNamed(key));
      if (named.length === 0) {
        throw new UsageError(`there is no setting "${key}": \`dqlited settings\` lists them`);
      }
      if (value === undefined) return show(terminal, named, options.json === true);
      const [{ name } = { name: '' }] = named;
      const change = await askLocalServer(options, terminal.environment, 'change', name, value);
      if (change.problem !== undefined) throw new UsageError(`${key}: ${change.problem}`);
      say(terminal, `${key} is ${value} until the server restarts`);
    },
  );
}

async function show(
  terminal: Terminal,
  settings: readonly SettingStatus[],
  isJson: boolean,
): Promise<void> {
  if (isJson) return print(terminal, `${toJson(settings)}\n`);
  const rows = settings.map(({ name, value, live, changed }) => [
    fileKeyOf(name),
    `${value ?? '-'}${changed ? ' (changed)' : ''}`,
    live ? 'while the server runs' : 'with a restart',
  ]);
  await print(terminal, textTable(['SETTING', 'VALUE', 'CHANGES'], rows));
}

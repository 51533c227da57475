import { type Command, Option } from 'commander';
import { UsageError } from '../../base/errors.ts';
import { loadConfig } from '../../settings/config.ts';
import {
  flagOf,
  type SettingName,
  settingNames,
  settingOf,
  variableOf,
} from '../../settings/options.ts';
import { defaultOf } from '../../settings/options-docs.ts';
import { flag } from '../../settings/setting-kinds.ts';
import { settingGroups } from '../../settings/setting-row.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { addSource } from '../setting-sources.ts';

/** Lets a service manager check a command line without changing it. */
const dryRunVariable = 'DQLITED_DRY_RUN';

/**
 * Adds `dqlited start`. Its options are generated from the settings table in
 * src/settings/options.ts.
 */
export function addStartCommand(program: Command, terminal: Terminal, version: string): void {
  const command = program
    .command('start')
    .description('run a server; prints "ready ADDRESS" when clients can connect')
    .addHelpText(
      'after',
      `
Every setting can also be set in an environment variable (DQLITED_DATA_DIR=…) or in the --config file
(data-dir: …). The command line overrides the environment, which overrides the file.
A few tuning settings are listed only in docs/reference/configuration.md.

Examples:
  dqlited start
  dqlited start --data-dir /var/lib/dqlited --cluster 10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001
    (the same command on all three machines)`,
    );
  for (const name of settingNames) command.addOption(optionOf(name));
  command.option(
    '--dry-run',
    `go through the start up to its first change, and exit; the server may be running [${dryRunVariable}]`,
  );
  command.action(async ({ dryRun }: { readonly dryRun?: boolean }) => {
    const given = settingNames.filter((name) => command.getOptionValueSource(name) === 'cli');
    const flags = Object.fromEntries(
      given.map((name) => [name, String(command.getOptionValue(name))]),
    );
    const config = loadConfig(flags, terminal.environment, (name, spelling, value) =>
      addSource(command, { flags: flagOf(name), spelling, value }),
    );
    // Imported lazily, so that the other commands start faster.
    if (dryRun ?? asksForDryRun(terminal.environment)) {
      await (await import('../../server/dry-run.ts')).dryRun(config, (line) => say(terminal, line));
      return say(terminal, 'the settings are valid');
    }
    const { runDaemon } = await import('../../server/run-daemon.ts');
    await runDaemon(config, {
      environment: terminal.environment,
      version,
      onReady: (address) => void print(terminal, `ready ${address}\n`),
    });
  });
}

function asksForDryRun(environment: Terminal['environment']): boolean {
  const text = environment[dryRunVariable] || 'false';
  const reading = flag.read(text);
  if ('value' in reading) return reading.value;
  throw new UsageError(`${dryRunVariable} must be ${reading.expected}, not "${text}"`);
}

function optionOf(name: SettingName): Option {
  const { doc, group, hidden = false, kind, repeatable } = settingOf(name);
  const words = kind.placeholder === '' ? '' : ` (${defaultOf(name).replaceAll('`', '')})`;
  const option = new Option(flagOf(name), `${doc}${words} [${variableOf(name)}]`);
  // Make Commander store the value under the setting's name. By default it would treat `--no-http`
  // as the negation of `--http`.
  option.attributeName = () => name;
  if (repeatable)
    option.argParser((text, earlier?: string) => (earlier ? `${earlier},${text}` : text));
  return option.hideHelp(hidden).helpGroup(`${settingGroups[group]}:`);
}

import { tracePartNames, traceParts } from '../../base/trace.ts';
import {
  fileKeyOf,
  flagOf,
  type SettingName,
  settingNames,
  settingOf,
  variableOf,
} from './options.ts';
import { settingGroups } from './setting-row.ts';

/** The tables of docs/configuration.md, printed from the settings table. */
export function describeSettings(): string {
  return Object.entries(settingGroups)
    .map(([group, title]) => {
      const rows = settingNames.filter((name) => settingOf(name).group === group).map(rowOf);
      return [`### ${title}`, '', '| setting | default | meaning |', '|---|---|---|', ...rows].join(
        '\n',
      );
    })
    .join('\n\n');
}

/** The table of docs/tracing.md. */
export function describeTraceParts(): string {
  const rows = tracePartNames.map((part) => `| \`${part}\` | ${traceParts[part]}. |`);
  return ['| part | tells |', '|---|---|', ...rows].join('\n');
}

/** The source of `src/embedded/server-settings.ts`: the settings for applications that start a server in themselves. */
export function printSettingsType(): string {
  const members = settingNames.map((name) => {
    const { kind, doc, note } = settingOf(name);
    const notes = note === undefined ? [] : [`   * ${note}`];
    const lines = ['  /**', `   * ${doc}.`, ...notes, `   * Default: ${defaultOf(name)}`, '   */'];
    return `${lines.join('\n')}\n  readonly ${name}?: ${kind.type};`;
  });
  return [
    '/** The settings of a server: see docs/configuration.md. `npm run docs` prints this file. */',
    'export interface ServerSettings {',
    ...members,
    '}\n',
  ].join('\n');
}

function rowOf(name: SettingName): string {
  const { kind, doc, note, live } = settingOf(name);
  const names = `\`${flagOf(name).replaceAll('|', '\\|')}\`<br>\`${variableOf(name)}\`<br>\`${fileKeyOf(name)}\``;
  const allowed = kind.brief ?? kind.allowed;
  const values = allowed === '' ? '' : ` ${capitalized(allowed)}.`;
  const change = live ? ' *Live.*' : '';
  const meaning = `${doc}.${note === undefined ? '' : ` ${note}`}${values}${change}`;
  return `| ${names} | ${defaultOf(name)} | ${meaning} |`;
}

/** The default value as `--help` and the reference show it. */
export function defaultOf(name: SettingName): string {
  const { kind, fallback, unset } = settingOf(name);
  return fallback === undefined ? (unset ?? '') : `\`${kind.print(fallback)}\``;
}

function capitalized(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}

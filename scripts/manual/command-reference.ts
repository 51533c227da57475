import type { Command, Option } from 'commander';
import {
  argumentsOf,
  commonFrom,
  type HelpItem,
  inspectedProgram,
  leavesOf,
  notesOf,
  optionsOf,
  pathOf,
  sentence,
} from './command-tree.ts';

/** Options that many commands accept together. A command names the group instead of each option. */
const optionGroups: Readonly<Record<string, readonly string[]>> = {
  'Connection options': [
    '--servers',
    '--tls-dir',
    '--tls-cert',
    '--tls-key',
    '--tls-ca',
    '--tls',
    '--auth-token',
  ],
  'Archive options': [
    '--from',
    '--cluster',
    '--backup-key-file',
    '--backup-endpoint',
    '--backup-region',
  ],
};

/** The pages that say all that a command's `--help` notes do. The reference links to them instead. */
const explainingPages: Readonly<Record<string, string>> = {
  import: '[Import and dump](../guides/import.md)',
  'database set': '[Database settings](../operations/databases.md#database-settings)',
  statements: '[Find a slow query](../operations/statements.md)',
  explain: '[Find a missing index](explain.md)',
  'cluster invite': '[Join tokens](../operations/certificates.md#join-tokens)',
  'access password': '[Passwords](../operations/security.md#passwords)',
  restore: '[Restore](../operations/backup.md#restore)',
  undo: '[Undo a mistake](../operations/undo.md)',
  recover: '[The majority is lost](../operations/runbooks.md#the-majority-is-lost)',
};

/** Separates the description of --timeout, which all commands share, from a command's default. */
const timeoutDefault = / \(default: \d+\)$/;

const program = await inspectedProgram('');

/** Renders the generated part of docs/reference/commands.md. */
export function describeCommands(): string {
  const commands = leavesOf(program);
  const common = commonOptions(commands);
  const groups = Object.entries(optionGroups).map(
    ([name, flags]) => `- *${name}* are ${flags.map((flag) => `\`${flag}\``).join(', ')}.`,
  );
  return [
    '## Overview',
    overviewOf(program),
    '## Common options',
    'Many commands share these options. Each command below says which of them it accepts.',
    groups.join('\n'),
    table([...common.values()]),
    ...commands.flatMap((command) => sectionOf(command, common)),
  ].join('\n\n');
}

/** Lists the commands under the same headings as `dqlited --help`. */
function overviewOf(program: Command): string {
  const commands = program.commands.filter((one) => one.name() !== 'help');
  const link = (path: string) => `[\`${path}\`](#dqlited-${path.replaceAll(' ', '-')})`;
  const rows = [...new Set(commands.map((one) => one.helpGroup()))].map((group) => {
    const leaves = commands.filter((one) => one.helpGroup() === group).flatMap(leavesOf);
    return `| ${group.replace(/:$/, '')} | ${leaves.map(pathOf).map(link).join(', ')} |`;
  });
  return ['| purpose | commands |', '|---|---|', ...rows].join('\n');
}

/** Finds the options that many commands describe identically, and indexes them by `keyOf`. */
function commonOptions(commands: readonly Command[]): ReadonlyMap<string, HelpItem> {
  const all = commands.flatMap(optionsOf).map(withoutTimeoutDefault);
  const keys = all.map(keyOf);
  const common = all.filter(
    (item) => keys.filter((key) => key === keyOf(item)).length >= commonFrom,
  );
  return new Map(common.map((item) => [keyOf(item), item]));
}

function withoutTimeoutDefault([term, description]: HelpItem): HelpItem {
  const isTimeout = term.startsWith('--timeout ');
  return [term, isTimeout ? description.replace(timeoutDefault, '') : description];
}

function keyOf(item: HelpItem): string {
  return withoutTimeoutDefault(item).join('\n');
}

function sectionOf(command: Command, common: ReadonlyMap<string, HelpItem>): string[] {
  const path = pathOf(command);
  const usage = command.usage();
  return [
    `## dqlited ${path}`,
    ...(usage === '[options]' ? [] : [`\`\`\`text\ndqlited ${path} ${usage}\n\`\`\``]),
    prose(sentence(command.description())),
    ...(path === 'start'
      ? ['The options are the settings listed in the [configuration reference](configuration.md).']
      : parametersOf(command, common)),
    ...explanationOf(command),
  ];
}

function explanationOf(command: Command): string[] {
  const page = explainingPages[pathOf(command)];
  if (page !== undefined) return [`See ${page}.`];
  return notesOf(command)
    .split(/\n{2,}/)
    .filter((paragraph) => paragraph !== '' && !isExample(paragraph))
    .map(noteOf);
}

function parametersOf(command: Command, common: ReadonlyMap<string, HelpItem>): string[] {
  const detected = command.options.filter(isDetectionFlag).map(({ flags }) => flags);
  const options = optionsOf(command).filter(([term]) => !detected.includes(term));
  const operands = argumentsOf(command).filter(([, text]) => !isSelfEvident(text));
  const own = [...operands, ...options.filter((item) => !common.has(keyOf(item)))];
  const shared = namesOf(options.filter((item) => common.has(keyOf(item))));
  return [
    ...(own.length === 0 ? [] : [table(own)]),
    ...(detected.length === 0
      ? []
      : ['[Further flags](import.md#flags) override the detected format.']),
    ...(shared.length === 0 ? [] : [`[Common options](#common-options): ${shared.join(', ')}.`]),
  ];
}

/** Returns true for the options of the table import that docs/reference/import.md describes. */
function isDetectionFlag({ helpGroupHeading, long = '' }: Option): boolean {
  return helpGroupHeading?.startsWith('CSV') === true && !['--table', '--dry-run'].includes(long);
}

/** Returns true for a description of an argument that says no more than the command's usage. */
function isSelfEvident(description: string): boolean {
  return /^(name of |the name of )?the database$/i.test(description);
}

/** Names each complete group among the options, and then the remaining options. */
function namesOf(options: readonly HelpItem[]): string[] {
  const flagOf = ([term]: HelpItem): string => /--[\w-]+/.exec(term)?.[0] ?? term;
  const groups = Object.entries(optionGroups).filter(([, flags]) =>
    flags.every((flag) => options.map(flagOf).includes(flag)),
  );
  const others = options.filter((one) => !groups.some(([, flags]) => flags.includes(flagOf(one))));
  const defaultOf = (one: HelpItem): string => one[1].slice(withoutTimeoutDefault(one)[1].length);
  return [
    ...groups.map(([name]) => name.toLowerCase()),
    ...others.map((one) => `\`${flagOf(one)}\`${defaultOf(one)}`),
  ];
}

/**
 * Converts a paragraph of `--help` output to Markdown. A paragraph with indented lines keeps its
 * layout.
 */
function noteOf(paragraph: string): string {
  return /^ /m.test(paragraph) ? `\`\`\`text\n${paragraph}\n\`\`\`` : prose(paragraph);
}

/** The guides show the commands in use, so the reference leaves the examples to `--help`. */
function isExample(paragraph: string): boolean {
  return /^Examples?:\n/.test(paragraph);
}

function table(items: readonly HelpItem[]): string {
  const rows = items.map(
    ([term, description]) => `| \`${term.replaceAll('|', '\\|')}\` | ${cell(description)} |`,
  );
  return ['| argument or option | meaning |', '|---|---|', ...rows].join('\n');
}

function cell(description: string): string {
  return prose(sentence(description)).replaceAll('|', '\\|').replaceAll('\n', ' ');
}

/** Escapes the characters that Markdown would interpret outside code spans. */
function prose(text: string): string {
  return text.replace(/`[^`]*`|[*<\\]/g, (match) => (match.length > 1 ? match : `\\${match}`));
}

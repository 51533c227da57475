import type { Command } from 'commander';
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

/** Renders the generated part of docs/reference/commands.md. */
export function describeCommands(): string {
  const commands = leavesOf(inspectedProgram(''));
  const common = commonOptions(commands);
  const overview = commands.map((command) => {
    const path = pathOf(command);
    return `| [\`${path}\`](#dqlited-${path.replaceAll(' ', '-')}) | ${cell(command.description())} |`;
  });
  return [
    '## Overview',
    ['| command | purpose |', '|---|---|', ...overview].join('\n'),
    '## Common options',
    'Many commands share these options. Each command below says which of them it accepts.',
    table([...common.values()]),
    ...commands.flatMap((command) => sectionOf(command, common)),
  ].join('\n\n');
}

/** Finds the options that many commands describe identically, and indexes them by `keyOf`. */
function commonOptions(commands: readonly Command[]): ReadonlyMap<string, HelpItem> {
  // Never treat --timeout as a common option. Its default differs between commands, so each command
  // lists it separately.
  const all = commands.flatMap(optionsOf).filter(([term]) => !term.startsWith('--timeout '));
  const keys = all.map(keyOf);
  const common = all.filter(
    (item) => keys.filter((key) => key === keyOf(item)).length >= commonFrom,
  );
  return new Map(common.map((item) => [keyOf(item), item]));
}

function keyOf(item: HelpItem): string {
  return item.join('\n');
}

function sectionOf(command: Command, common: ReadonlyMap<string, HelpItem>): string[] {
  const path = pathOf(command);
  return [
    `## dqlited ${path}`,
    `\`\`\`text\ndqlited ${path} ${command.usage()}\n\`\`\``,
    prose(sentence(command.description())),
    ...(path === 'start'
      ? ['The options are the settings listed in the [configuration reference](configuration.md).']
      : parametersOf(command, common)),
    ...notesOf(command)
      .split(/\n{2,}/)
      .filter((paragraph) => paragraph !== '')
      .map(noteOf),
  ];
}

function parametersOf(command: Command, common: ReadonlyMap<string, HelpItem>): string[] {
  const options = optionsOf(command);
  const own = [...argumentsOf(command), ...options.filter((item) => !common.has(keyOf(item)))];
  const shared = options
    .filter((item) => common.has(keyOf(item)))
    .map(([term]) => `\`${/--[\w-]+/.exec(term)?.[0]}\``);
  return [
    ...(own.length === 0 ? [] : [table(own)]),
    ...(shared.length === 0 ? [] : [`[Common options](#common-options): ${shared.join(', ')}.`]),
  ];
}

/**
 * Converts a paragraph of `--help` output to Markdown. A paragraph with indented lines keeps its
 * layout.
 */
function noteOf(paragraph: string): string {
  const [, title, examples] = /^(Examples?:)\n(.*)$/s.exec(paragraph) ?? [];
  if (examples !== undefined) {
    return `${title}\n\n\`\`\`text\n${examples.replace(/^ {2}/gm, '')}\n\`\`\``;
  }
  return /^ /m.test(paragraph) ? `\`\`\`text\n${paragraph}\n\`\`\`` : prose(paragraph);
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

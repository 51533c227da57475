import type { Command, Option } from 'commander';

/** The completions for an option's value: files, directories, or a possibly empty list of words. */
export type Values = 'files' | 'directories' | readonly string[];

/** The completion data for an option. */
export interface CompletedOption {
  /** For example `--json`, or `-s` and `--servers`. */
  readonly flags: readonly string[];
  readonly description: string;
  /** Undefined if the option takes no value. */
  readonly values: Values | undefined;
}

/** The completion data for a command. */
export interface CompletedCommand {
  /** The words that select the command, such as `cluster list`. Empty for `dqlited` itself. */
  readonly path: string;
  readonly description: string;
  /** The subcommands. */
  readonly commands: readonly CompletedCommand[];
  readonly options: readonly CompletedOption[];
}

/** Lists all commands in preorder, starting with `dqlited` itself. */
export function completedCommands(program: Command): readonly CompletedCommand[] {
  const withInner = (command: CompletedCommand): CompletedCommand[] => [
    command,
    ...command.commands.flatMap(withInner),
  ];
  return withInner(completed(program, ''));
}

/** Returns the last word of a command's path. */
export function nameOf({ path }: CompletedCommand): string {
  return path.split(' ').at(-1) ?? '';
}

function completed(command: Command, path: string): CompletedCommand {
  const help = command.createHelp();
  const inner = help.visibleCommands(command).filter((one) => one.name() !== 'help');
  return {
    path,
    description: firstSentence(command.description()),
    commands: inner.map((one) => completed(one, `${path} ${one.name()}`.trim())),
    options: help.visibleOptions(command).map((option) => ({
      flags: [option.short, option.long].filter((flag) => flag !== undefined),
      description: firstSentence(option.description),
      values: option.required || option.optional ? valuesOf(option) : undefined,
    })),
  };
}

/**
 * Infers the kind of value from the placeholder, such as `<DIR>`, `<FILE>`, `<required|optional>`
 * or `<MS>`.
 */
function valuesOf({ argChoices, flags }: Option): Values {
  const placeholder = /<([^>]*)>/.exec(flags)?.[1] ?? '';
  if (argChoices !== undefined) return argChoices;
  if (placeholder === 'DIR') return 'directories';
  if (placeholder.startsWith('FILE')) return 'files';
  return /^[a-z_|-]+$/.test(placeholder) ? placeholder.split('|') : [];
}

/**
 * Shortens a description for a completion menu. This drops, for example, the default and the
 * environment variable at the end of a setting's description.
 */
function firstSentence(text: string): string {
  return text.replace(/ [([].*$/s, '').replace(/;.*$/s, '');
}

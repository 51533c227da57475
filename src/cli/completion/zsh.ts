import { type CompletedCommand, type CompletedOption, nameOf } from './commands.ts';

/** Generates the zsh completion script, to be saved as `_dqlited` in $fpath. */
export function zshCompletion(commands: readonly CompletedCommand[]): string {
  const paths = commands.filter(({ path }) => path !== '').map(({ path }) => `'${path}'`);
  return `#compdef dqlited
# Completion of dqlited for zsh. \`dqlited completion zsh\` prints it.
local command= next
local -i i at=1
for ((i = 2; i < CURRENT; i++)); do
  next="\${command:+$command }\${words[i]}"
  case "$next" in
    (${paths.join('|')}) command=$next at=i ;;
  esac
done
# _arguments reads the words from the last one that names the command.
shift $((at - 1)) words
((CURRENT -= at - 1))
case "$command" in
${commands.map(caseOf).join('\n')}
esac
`;
}

function caseOf({ commands, options, path }: CompletedCommand): string {
  const names = commands.map(
    (command) => `${nameOf(command)}\\:${quoted(command.description.replaceAll(':', '\\:'))}`,
  );
  const first = names.length > 0 ? `'1:command:((${names.join(' ')}))'` : "'*:file:_files'";
  const parts = [...options.flatMap(optionOf), first].map((part) => `    ${part}`);
  return `  ('${path}') _arguments \\\n${parts.join(' \\\n')} ;;`;
}

function optionOf({ description, flags, values }: CompletedOption): string[] {
  const text = description.replaceAll(/[[\]:]/g, '\\$&').replaceAll("'", "'\\''");
  return flags.map((flag) => `'${flag}[${text}]${offer(values)}'`);
}

function offer(values: CompletedOption['values']): string {
  if (values === undefined) return '';
  if (values === 'files') return ':file:_files';
  if (values === 'directories') return ':directory:_files -/';
  return values.length > 0 ? `:value:(${values.join(' ')})` : ':value: ';
}

/** Double-quotes a word for use inside a single-quoted string. */
function quoted(text: string): string {
  return `"${text.replaceAll(/["\\$`]/g, '\\$&').replaceAll("'", "'\\''")}"`;
}

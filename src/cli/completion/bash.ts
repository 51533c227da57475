import { type CompletedCommand, nameOf, type Values } from './commands.ts';

/**
 * Generates the bash completion script. Where the script offers no completions, bash falls back to
 * file names.
 */
export function bashCompletion(commands: readonly CompletedCommand[]): string {
  const paths = commands.filter(({ path }) => path !== '').map(({ path }) => `'${path}'`);
  return `# Completion of dqlited for bash. \`dqlited completion bash\` prints it.
_dqlited() {
  local word=\${COMP_WORDS[COMP_CWORD]} path= next i
  for ((i = 1; i < COMP_CWORD; i++)); do
    next="\${path:+$path }\${COMP_WORDS[i]}"
    case "$next" in
      ${paths.join(' | ')}) path=$next ;;
    esac
  done
  case "$path \${COMP_WORDS[COMP_CWORD - 1]}" in
${valueCases(commands).join('\n')}
  esac
  case "$path" in
${commands.map(wordCase).join('\n')}
  esac
}
complete -o bashdefault -o default -F _dqlited dqlited
`;
}

/** Returns one `case` branch for each group of options that take the same values. */
function valueCases(commands: readonly CompletedCommand[]): string[] {
  const patterns = new Map<string, string[]>();
  for (const { options, path } of commands) {
    for (const { flags, values } of options) {
      if (values === undefined) continue;
      const response = offer(values);
      const same = patterns.get(response) ?? [];
      patterns.set(response, [...same, ...flags.map((flag) => `'${path} ${flag}'`)]);
    }
  }
  return [...patterns].map(([response, same]) => `    ${same.join(' | ')}) ${response}return ;;`);
}

function offer(values: Values): string {
  // With no completions, bash offers file names on its own.
  if (values === 'files') return '';
  if (values === 'directories') return 'compopt -o dirnames; ';
  return `${values.length > 0 ? `${offerWords(values)} ` : ''}compopt +o default +o bashdefault; `;
}

function wordCase({ commands, options, path }: CompletedCommand): string {
  const flags = options.flatMap((option) => option.flags.filter((flag) => flag.startsWith('--')));
  const names = commands.map(nameOf);
  // For a command without subcommands, the next word could be a positional argument, so offer its
  // options only once the user has typed a "-".
  const words = names.length > 0 ? offerWords([...names, ...flags]) : '';
  const rest = names.length > 0 ? '' : `[[ $word == -* ]] && ${offerWords(flags)}`;
  return `    '${path}') ${words}${rest} ;;`;
}

function offerWords(words: readonly string[]): string {
  return `COMPREPLY=($(compgen -W '${words.join(' ')}' -- "$word"));`;
}

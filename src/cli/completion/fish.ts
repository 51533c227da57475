import { type CompletedCommand, type CompletedOption, nameOf } from './commands.ts';

/** Generates the fish completion script. */
export function fishCompletion(commands: readonly CompletedCommand[]): string {
  const paths = commands.filter(({ path }) => path !== '').map(({ path }) => quoted(path));
  return `# Completion of dqlited for fish. \`dqlited completion fish\` prints it.
function __dqlited_at --description 'Whether the command line names this command, and no command below it'
    set --local path
    for word in (commandline -opc)[2..]
        set --local next (string join -- ' ' $path $word)
        contains -- "$next" ${paths.join(' ')}; and set path $next
    end
    test "$path" = "$argv[1]"
end
${commands.flatMap(linesOf).join('\n')}
`;
}

function linesOf({ commands, options, path }: CompletedCommand): string[] {
  const start = `complete -c dqlited -n "__dqlited_at '${path}'"`;
  const names = commands.map(
    (command) => `${start} -f -a ${nameOf(command)} -d ${quoted(command.description)}`,
  );
  return [...names, ...options.map((option) => `${start} ${optionOf(option)}`)];
}

function optionOf({ description, flags, values }: CompletedOption): string {
  const names = flags.map((flag) =>
    flag.startsWith('--') ? `-l ${flag.slice(2)}` : `-s ${flag.slice(1)}`,
  );
  return [...names, ...offer(values), `-d ${quoted(description)}`].join(' ');
}

function offer(values: CompletedOption['values']): string[] {
  if (values === undefined) return [];
  if (values === 'files') return ['-r', '-F'];
  if (values === 'directories') return ['-x', "-a '(__fish_complete_directories)'"];
  return values.length > 0 ? ['-x', `-a ${quoted(values.join(' '))}`] : ['-x'];
}

function quoted(text: string): string {
  return `'${text.replaceAll(/[\\']/g, '\\$&')}'`;
}

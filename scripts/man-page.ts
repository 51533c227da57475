// Generates dqlited's man page from its command-line definitions. `scripts/deb.mjs` adds it to the
// package.
//
// Usage: node --import=tsx scripts/man-page.ts VERSION | man -l -
import type { Command } from 'commander';
import { packagedService } from '../src/cli/local-server.ts';
import {
  argumentsOf,
  commonFrom,
  inspectedProgram,
  leavesOf,
  notesOf,
  optionsOf,
  pathOf,
  sentence,
} from './manual/command-tree.ts';

/** Returns the dqlited(1) man page as troff. */
async function manPage(version: string): Promise<string> {
  const program = await inspectedProgram(version);
  const commands = leavesOf(program);
  const common = commonOptions(commands);
  return [
    `.TH DQLITED 1 "" "dqlited ${text(version)}" "User Commands"`,
    '.SH NAME',
    'dqlited \\- highly available SQLite on several machines',
    '.SH SYNOPSIS',
    ...commands.map(
      (command) => `.B dqlited\n${text(pathOf(command))} ${text(command.usage())}\n.br`,
    ),
    '.SH DESCRIPTION',
    text(program.description()),
    '.PP',
    'Data goes to stdout, messages go to stderr.',
    '.SH COMMANDS',
    ...commands.flatMap((command) => sectionOf(command, common)),
    '.SH COMMON OPTIONS',
    ...[...common].flatMap(([term, description]) => item(term, description)),
    '.SH EXIT STATUS',
    ...item('0', 'The command has done its work.'),
    ...item('1', 'It has failed. One sentence on stderr says why.'),
    ...item('2', 'It was used wrongly.'),
    '.SH FILES',
    ...item(packagedService.config, 'The settings of the service.'),
    ...item(packagedService.dataDir, 'The data of the service.'),
    ...item(
      `${packagedService.dataDir}-tls`,
      'The certificates of the service: tls.crt, tls.key and ca.crt.',
    ),
    '.SH SEE ALSO',
    'The documents in /usr/share/doc/dqlited. Begin with README.md.',
    '',
  ].join('\n');
}

function commonOptions(commands: readonly Command[]): ReadonlyMap<string, string> {
  const uses = new Map<string, { count: number; description: string }>();
  for (const [term, description] of commands.flatMap(optionsOf)) {
    uses.set(term, { count: (uses.get(term)?.count ?? 0) + 1, description });
  }
  const common = [...uses].filter(([, { count }]) => count >= commonFrom);
  return new Map(common.map(([term, { description }]) => [term, description]));
}

function sectionOf(command: Command, common: ReadonlyMap<string, string>): string[] {
  const notes = notesOf(command);
  const items = [
    ...argumentsOf(command),
    ...optionsOf(command).filter(([term, description]) => common.get(term) !== description),
  ];
  return [
    `.SS ${text(pathOf(command))} ${text(command.usage())}`,
    text(sentence(command.description())),
    ...items.flatMap(([term, description]) => item(term, description)),
    ...(notes === '' ? [] : ['.PP', '.nf', text(notes), '.fi']),
  ];
}

function item(term: string, description: string): string[] {
  return ['.TP', `.B ${text(term)}`, text(sentence(description))];
}

/** Escapes what troff would read as a command. */
function text(words: string): string {
  return words
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll(/^([.'])/gm, '\\&$1');
}

process.stdout.write(await manPage(process.argv[2] ?? ''));

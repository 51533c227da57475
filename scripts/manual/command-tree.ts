// Extracts the help texts from the command line's definition, for the man page and docs/reference/commands.md.
import { PassThrough } from 'node:stream';
import type { Command } from 'commander';
import { createProgram } from '../../src/cli/program.ts';

/** An argument or option as `--help` lists it. */
export type HelpItem = readonly [term: string, description: string];

/** An option that at least this many commands share is described only once. */
export const commonFrom = 5;

/**
 * Builds the command-line program for inspection only, without a terminal or environment variables.
 */
export function inspectedProgram(version: string): Promise<Command> {
  const out = new PassThrough();
  return createProgram({ in: out, out, err: out, environment: {} }, version);
}

/** Returns the runnable commands, leaving out those that only group subcommands. */
export function leavesOf(command: Command): Command[] {
  const inner = command.commands.filter((one) => one.name() !== 'help');
  return inner.length === 0 ? [command] : inner.flatMap(leavesOf);
}

/** Returns the full name of a command, such as `cluster list`. */
export function pathOf(command: Command): string {
  const { parent } = command;
  return parent?.parent ? `${pathOf(parent)} ${command.name()}` : command.name();
}

/** Returns the positional arguments that have a description. */
export function argumentsOf(command: Command): HelpItem[] {
  const help = command.createHelp();
  return help
    .visibleArguments(command)
    .map((one) => [help.argumentTerm(one), help.argumentDescription(one)]);
}

/** Returns the visible options, except `--help`. */
export function optionsOf(command: Command): HelpItem[] {
  const help = command.createHelp();
  return help
    .visibleOptions(command)
    .filter(({ long }) => long !== '--help')
    .map((option) => [help.optionTerm(option), help.optionDescription(option)]);
}

/**
 * Returns the text that `--help` prints after the options. Commander has no getter for it, so this
 * captures the whole output and cuts off the standard part.
 */
export function notesOf(command: Command): string {
  const parts: string[] = [];
  const before = command.configureOutput();
  command.configureOutput({ ...before, writeOut: (part) => void parts.push(part) });
  command.outputHelp();
  command.configureOutput(before);
  return parts.join('').slice(command.helpInformation().length).trim();
}

/** Capitalizes a help text and ends it with a period. */
export function sentence(words: string): string {
  const ended = /[.:!?\])]$/.test(words) ? words : `${words}.`;
  return ended.slice(0, 1).toUpperCase() + ended.slice(1);
}

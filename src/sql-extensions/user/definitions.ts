import type { Sqlite } from '../../base/extension-api.ts';

/** A function that an operator's module has supplied. It may return or throw anything. */
export type UserCode = (...values: unknown[]) => unknown;

/** How SQL calls a function or an aggregate. */
export interface Signature {
  readonly name: string;
  /** -1 for any number of arguments. */
  readonly argumentCount: number;
  readonly deterministic: boolean;
  readonly directOnly: boolean;
  readonly useBigIntArguments: boolean;
}

export interface FunctionDefinition extends Signature {
  readonly kind: 'function';
  readonly run: UserCode;
}

export interface AggregateDefinition extends Signature {
  readonly kind: 'aggregate';
  readonly start: UserCode;
  readonly step: UserCode;
  readonly inverse: UserCode | undefined;
  readonly result: UserCode;
}

export interface CollationDefinition {
  readonly kind: 'collation';
  readonly name: string;
  readonly compare: UserCode;
}

export type Definition = FunctionDefinition | AggregateDefinition | CollationDefinition;

/** SQLite's limits on a function's name and arguments. */
const maxNameBytes = 255;
const maxArguments = 1000;

/** Runs an extension, and returns what it has defined. Throws whatever the extension throws. */
export async function definitionsOf(extension: (sqlite: Sqlite) => unknown): Promise<Definition[]> {
  const definitions: Definition[] = [];
  let isOpen = true;
  const adding =
    (define: (name: string, ...rest: unknown[]) => Definition) =>
    (name: unknown, ...rest: unknown[]): void => {
      if (!isOpen) throw new Error('An extension cannot add definitions after it has been loaded.');
      if (typeof name !== 'string') throw wrongType('name', 'a string');
      // SQLite reads the name as a C string.
      const definition = define(name.split('\0')[0] ?? '', ...rest);
      checkLimits(definition);
      definitions.push(definition);
    };
  await extension({
    function: adding(functionOf),
    aggregate: adding(aggregateOf),
    collation: adding((name, compare) => ({
      kind: 'collation',
      name,
      compare: codeOf('compare', compare),
    })),
  });
  isOpen = false;
  return definitions;
}

function functionOf(name: string, ...rest: unknown[]): FunctionDefinition {
  const [given, code] = rest.length < 2 ? [{}, rest[0]] : rest;
  const options = optionsOf(given);
  const deterministic = switchOf(options, 'deterministic');
  const run = codeOf('function', code);
  return { ...signatureOf(name, options, run.length), kind: 'function', deterministic, run };
}

function aggregateOf(name: string, given: unknown): AggregateDefinition {
  const options = optionsOf(given);
  const { start, result } = options;
  if (start === undefined) throw wrongType('options.start', 'a function or a primitive value');
  const step = codeOf('options.step', options.step);
  const inverse =
    options.inverse === undefined ? undefined : codeOf('options.inverse', options.inverse);
  return {
    ...signatureOf(name, options, Math.max(step.length, inverse?.length ?? 0, 1) - 1),
    kind: 'aggregate',
    start: typeof start === 'function' ? (start as UserCode) : () => start,
    step,
    inverse,
    result: typeof result === 'function' ? (result as UserCode) : (state) => state,
  };
}

function signatureOf(name: string, options: Record<string, unknown>, count: number): Signature {
  return {
    name,
    useBigIntArguments: switchOf(options, 'useBigIntArguments'),
    argumentCount: switchOf(options, 'varargs') ? -1 : count,
    deterministic: false,
    directOnly: switchOf(options, 'directOnly'),
  };
}

function checkLimits(definition: Definition): void {
  if (definition.kind === 'collation') return;
  const { argumentCount, name } = definition;
  if (Buffer.byteLength(name) <= maxNameBytes && argumentCount <= maxArguments) return;
  const message = `A function's name has at most ${maxNameBytes} bytes, and it takes at most ${maxArguments} arguments.`;
  throw Object.assign(new Error(message), { code: 'ERR_SQLITE_ERROR' });
}

function optionsOf(given: unknown): Record<string, unknown> {
  if (Object(given) !== given) throw wrongType('options', 'an object');
  return given as Record<string, unknown>;
}

function switchOf(options: Record<string, unknown>, name: string): boolean {
  const { [name]: value = false } = options;
  if (typeof value !== 'boolean') throw wrongType(`options.${name}`, 'a boolean');
  return value;
}

function codeOf(argument: string, value: unknown): UserCode {
  if (typeof value !== 'function') throw wrongType(argument, 'a function');
  return value as UserCode;
}

/** Returns the error that `node:sqlite` throws. */
function wrongType(argument: string, expected: string): TypeError {
  const error = new TypeError(`The "${argument}" argument must be ${expected}.`);
  return Object.assign(error, { code: 'ERR_INVALID_ARG_TYPE' });
}

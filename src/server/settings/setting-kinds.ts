import { parseAddress } from '../../base/address.ts';
import { type TracePart, tracePartNames, usualTraceParts } from '../../base/trace.ts';
import { isToken } from '../../certificates/token.ts';

/** The value of a setting, or the values that are allowed: the message says "must be" before `expected`. */
export type Reading<T> = { readonly value: T } | { readonly expected: string };

/** How operators write a setting. Flags, variables and the file use the same form. */
export interface SettingKind<T> {
  /** The placeholder in `--help`, like `MS`. */
  readonly placeholder: string;
  /** The allowed values, for the reference and for messages: "an integer from 1 to 100". */
  readonly allowed: string;
  /** The type in TypeScript, for applications that start a server in themselves. */
  readonly type: string;
  read(text: string): Reading<T>;
  /** The inverse of `read`. `--help` and the reference show default values with it. */
  print(value: T): string;
}

/** An integer from `min` to `max`, both included. `unit` is its placeholder. */
export function integer(unit: string, min: number, max: number): SettingKind<number> {
  const allowed = `an integer from ${min} to ${max}`;
  return {
    placeholder: unit,
    allowed,
    type: 'number',
    read(text) {
      const value = Number(text);
      const valid =
        /^\d+$/.test(text) && Number.isSafeInteger(value) && value >= min && value <= max;
      return valid ? { value } : { expected: allowed };
    },
    print: String,
  };
}

const sizeUnits = ['', 'KiB', 'MiB', 'GiB', 'TiB'] as const;

/** A number of bytes from `min` to `max`, both included: "1073741824" or "1GiB". */
export function size(min: number, max: number): SettingKind<number> {
  const allowed = `a size from ${printSize(min)} to ${printSize(max)}, in bytes or like 64MiB`;
  return {
    type: 'number | string',
    placeholder: 'BYTES',
    allowed,
    read(text) {
      const [, digits, unit] = /^(\d+)([KMGT]iB)?$/.exec(text) ?? [];
      const power = sizeUnits.findIndex((name) => name === (unit ?? ''));
      const value = Number(digits) * 1024 ** power;
      return value >= min && value <= max ? { value } : { expected: allowed };
    },
    print: printSize,
  };
}

/** In the largest unit that needs no fraction. */
function printSize(bytes: number): string {
  let power = 0;
  while (bytes >= 1024 ** (power + 1) && bytes % 1024 ** (power + 1) === 0) power++;
  return `${bytes / 1024 ** power}${sizeUnits[power]}`;
}

/** An unsigned 64-bit integer of at least `min`, in decimal or hexadecimal (0x…) form. */
export function unsigned64(min: bigint): SettingKind<bigint> {
  const allowed = `an integer from ${min} to 18446744073709551615 (or hexadecimal: 0x2a)`;
  return {
    placeholder: 'N',
    allowed,
    type: 'number | bigint',
    read(text) {
      if (!/^(\d{1,20}|0x[0-9a-fA-F]{1,16})$/.test(text)) return { expected: allowed };
      const value = BigInt(text);
      return value >= min && value < 1n << 64n ? { value } : { expected: allowed };
    },
    print: String,
  };
}

const addressForms = 'HOST:PORT, [IPV6]:PORT or @NAME (an abstract unix socket)';

/** An address. The text is kept as it was written, because clusters compare addresses as strings. */
export const address: SettingKind<string> = {
  placeholder: 'ADDRESS',
  allowed: addressForms,
  type: 'string',
  read: (text) => (parseAddress(text) === undefined ? { expected: addressForms } : { value: text }),
  print: String,
};

/** Hosts that mean all interfaces of a machine. A server can listen on them, but no other machine can dial them. */
export const wildcardHosts: readonly string[] = ['0.0.0.0', '::'];

/** The address of a member in the cluster's configuration. Other machines must be able to dial it. */
export const memberAddress: SettingKind<string> = {
  placeholder: 'ADDRESS',
  allowed: `${addressForms} that other machines can dial`,
  type: 'string',
  read(text) {
    const endpoint = parseAddress(text);
    const isComplete = text.startsWith('@') || /:\d+$/.test(text);
    const isWildcard =
      endpoint !== undefined && 'host' in endpoint && wildcardHosts.includes(endpoint.host);
    return endpoint === undefined || !isComplete || isWildcard
      ? { expected: this.allowed }
      : { value: text };
  },
  print: String,
};

/** Addresses, separated by commas. In the file they may also be a YAML list. */
export const addresses: SettingKind<readonly string[]> = {
  placeholder: 'ADDRESS[,ADDRESS…]',
  allowed: `one or more of ${addressForms}, separated by commas`,
  type: 'string | readonly string[]',
  read(text) {
    const value = text.split(',').map((part) => part.trim());
    const valid = value.every((part) => parseAddress(part) !== undefined);
    return valid ? { value } : { expected: this.allowed };
  },
  print: (value) => value.join(','),
};

/** What a server joins: addresses, or a token, which has an address in it. */
export const joinTarget: SettingKind<readonly string[]> = {
  ...addresses,
  placeholder: 'ADDRESS[,ADDRESS…]|TOKEN',
  allowed: `a token of \`dqlited cluster invite\`, or ${addresses.allowed}`,
  read: (text) => (isToken(text) ? { value: [text] } : addresses.read(text)),
};

/** Any text that is not empty. `allowed` says what it stands for. */
export function anyText(placeholder: string, allowed: string): SettingKind<string> {
  return {
    placeholder,
    allowed,
    type: 'string',
    read: (text) => (text === '' || text.includes('\0') ? { expected: allowed } : { value: text }),
    print: String,
  };
}

/** A path, relative to the working directory. */
export function path(placeholder: string): SettingKind<string> {
  return anyText(placeholder, 'a path');
}

const unitsMs = { ms: 1, s: 1000, min: 60_000, h: 3_600_000, day: 86_400_000 } as const;

/** A time with its unit, like `30 days`. Without a unit it is in milliseconds, as in all other settings. */
export function duration(minMs: number, maxMs: number): SettingKind<number> {
  const print = (ms: number): string => {
    const [unit, unitMs] = Object.entries(unitsMs).findLast(([, one]) => ms % one === 0) ?? [
      'ms',
      1,
    ];
    const count = ms / unitMs;
    return `${count} ${unit}${unit === 'day' && count !== 1 ? 's' : ''}`;
  };
  const allowed = `a time from ${print(minMs)} to ${print(maxMs)}, like "500 ms", "10 s", "5 min", "12 h" or "30 days"`;
  return {
    placeholder: 'TIME',
    allowed,
    type: 'number | string',
    read(text) {
      const [, count, unit = 'ms'] = /^(\d+) ?(ms|s|min|h|day|d)?s?$/.exec(text) ?? [];
      const value = Number(count) * unitsMs[(unit === 'd' ? 'day' : unit) as keyof typeof unitsMs];
      return value >= minMs && value <= maxMs ? { value } : { expected: allowed };
    },
    print,
  };
}

/** Where an archive lies. */
export const archivePlace: SettingKind<string> = {
  placeholder: 'DIR|URL',
  allowed: 'a directory, or s3://BUCKET/PATH',
  type: 'string',
  read(text) {
    const isPlace = /^s3:\/\/[^/]+/.test(text) || !(text === '' || text.includes('://'));
    return isPlace && !text.includes('\0') ? { value: text } : { expected: this.allowed };
  },
  print: String,
};

/** Paths, separated by commas. In the file they may also be a YAML list. */
export const paths: SettingKind<readonly string[]> = {
  placeholder: 'FILE[,FILE…]',
  allowed: 'one or more paths, separated by commas',
  type: 'string | readonly string[]',
  read(text) {
    const value = text.split(',').map((part) => part.trim());
    return value.includes('') || text.includes('\0') ? { expected: this.allowed } : { value };
  },
  print: (value) => value.join(','),
};

/** One word out of `words`. */
export function choice<const Word extends string>(words: readonly Word[]): SettingKind<Word> {
  const allowed = `one of ${words.join(', ')}`;
  return {
    placeholder: words.join('|'),
    allowed,
    type: words.map((word) => `'${word}'`).join(' | '),
    read(text) {
      const word = words.find((candidate) => candidate === text);
      return word === undefined ? { expected: allowed } : { value: word };
    },
    print: String,
  };
}

/** True or false. On the command line the flag has no value. */
export const flag: SettingKind<boolean> = {
  placeholder: '',
  allowed: 'true or false',
  type: 'boolean',
  read: (text) =>
    text === 'true' || text === 'false'
      ? { value: text === 'true' }
      : { expected: 'true or false' },
  print: String,
};

/** Parts of the trace, separated by commas. In the file they may also be a YAML list. */
export const traced: SettingKind<readonly TracePart[]> = {
  placeholder: '1|PART[,PART…]',
  allowed: `1 (all but parameters), 0 (nothing) or parts, separated by commas: ${tracePartNames.join(', ')}`,
  type: 'string | readonly string[]',
  read(text) {
    const parts = new Set<TracePart>();
    for (const word of text.split(',').map((one) => one.trim())) {
      const named = word === '1' ? usualTraceParts : tracePartNames.filter((part) => part === word);
      if (named.length === 0 && text !== '0') return { expected: this.allowed };
      for (const part of named) parts.add(part);
    }
    return { value: [...parts] };
  },
  print: (value) => value.join(',') || '0',
};

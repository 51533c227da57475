import { parseAddress } from '../base/address.ts';
import { parseCount, parseSize, parseTime } from '../base/quantities.ts';
import { type TracePart, tracePartNames, usualTraceParts } from '../base/trace.ts';
import { isToken } from '../security/certificates/token.ts';
import { readPath } from './home-path.ts';

/**
 * The result of parsing a setting: either its value, or a description of the valid values that
 * completes the phrase "must be …". A warning flags a value that is probably a mistake, and is
 * printed after the name of the setting.
 */
export type Reading<T> =
  { readonly value: T; readonly warning?: string } | { readonly expected: string };

/**
 * The syntax of a setting's value, which is the same in flags, environment variables and the
 * configuration file.
 */
export interface SettingKind<T> {
  /** The placeholder in `--help`, such as `MS`. */
  readonly placeholder: string;
  /**
   * Describes the valid values for error messages and the reference: "an integer from 1 to 100".
   */
  readonly allowed: string;
  /**
   * A shorter form of `allowed`, for the configuration reference. The reference explains common
   * kinds of value in one place, so it need not repeat the details for each setting. Empty if the
   * placeholder is self-explanatory.
   */
  readonly brief?: string;
  /** The TypeScript type of the setting for an embedded server. */
  readonly type: string;
  read(text: string): Reading<T>;
  /** The inverse of `read`, used to show defaults in `--help` and the reference. */
  print(value: T): string;
}

/** An integer from `min` to `max` inclusive. `unit` is used as the placeholder. */
export function integer(unit: string, min: number, max: number): SettingKind<number> {
  const allowed = `an integer from ${min} to ${max}`;
  return {
    placeholder: unit,
    allowed,
    brief: `${min} to ${max}`,
    type: 'number',
    read(text) {
      return within(parseCount(bare(text)), min, max, allowed);
    },
    print: String,
  };
}

/** Strips the whitespace and quotes that environment files tend to leave around a value. */
function bare(text: string): string {
  return text.trim().replace(/^(["'])(.*)\1$/, '$2');
}

function within(
  value: number | undefined,
  min: number,
  max: number,
  expected: string,
): Reading<number> {
  return value !== undefined && value >= min && value <= max ? { value } : { expected };
}

const sizeUnits = ['', 'KiB', 'MiB', 'GiB', 'TiB'] as const;

/** A size in bytes from `min` to `max` inclusive, written as "1073741824" or "1GiB". */
export function size(min: number, max: number): SettingKind<number> {
  const allowed = `a size from ${printSize(min)} to ${printSize(max)}, in bytes or like 64MiB`;
  return {
    type: 'number | string',
    placeholder: 'BYTES',
    allowed,
    brief: `${printSize(min)} to ${printSize(max)}`,
    read(text) {
      return within(parseSize(bare(text)), min, max, allowed);
    },
    print: printSize,
  };
}

/** Formats a size in the largest unit that divides it evenly. */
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
    brief: `${min} to 2^64 - 1, in decimal or hexadecimal (0x2a)`,
    type: 'number | bigint',
    read(written) {
      const text = bare(written);
      if (!/^(\d{1,20}|0x[0-9a-fA-F]{1,16})$/.test(text)) return { expected: allowed };
      const value = BigInt(text);
      return value >= min && value < 1n << 64n ? { value } : { expected: allowed };
    },
    print: String,
  };
}

const addressForms = 'HOST:PORT, [IPV6]:PORT or @NAME (an abstract unix socket)';

/** The default port of each URL scheme. */
const portsOfSchemes: { readonly [scheme: string]: string } = { http: ':80', https: ':443' };

/**
 * Extracts the address from a server URL such as `http://HOST:PORT/app/`. Any other string is
 * returned unchanged.
 */
function withoutUrl(text: string): string {
  const [, scheme, host = ''] = /^(https?|dqlite|libsql|tcp):\/\/([^/?#]+)/i.exec(text) ?? [];
  if (scheme === undefined) return text;
  return /:\d+$/.test(host) ? host : host + (portsOfSchemes[scheme.toLowerCase()] ?? '');
}

/**
 * An address, or a URL that contains one. It is not normalized, because clusters compare addresses
 * as strings.
 */
export const address: SettingKind<string> = {
  placeholder: 'ADDRESS',
  allowed: addressForms,
  brief: '',
  type: 'string',
  read(text) {
    const value = withoutUrl(bare(text));
    return parseAddress(value) === undefined ? { expected: addressForms } : { value };
  },
  print: String,
};

/** The wildcard hosts. A server can listen on them, but no other machine can dial them. */
export const wildcardHosts: readonly string[] = ['0.0.0.0', '::'];

/** The address of a member in the cluster's configuration. Other machines must be able to dial it. */
export const memberAddress: SettingKind<string> = {
  placeholder: 'ADDRESS',
  allowed: `${addressForms} that other machines can dial`,
  brief: '',
  type: 'string',
  read(written) {
    const text = withoutUrl(bare(written));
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

/**
 * Addresses or URLs, separated by commas or spaces. The configuration file also accepts a YAML
 * list.
 */
export const addresses: SettingKind<readonly string[]> = {
  placeholder: 'ADDRESS[,ADDRESS…]',
  allowed: `one or more of ${addressForms}, separated by commas`,
  brief: '',
  type: 'string | readonly string[]',
  read(text) {
    // A dqlite:// URL lists several servers and ends with a database name, which is dropped here.
    const value = bare(text)
      .replace(/^dqlite:\/\/([^/?]*)(\/[^:]*|\/?[^:]*\?.*)?$/i, '$1')
      .split(',')
      .map((part) => part.trim())
      .flatMap((part) => (part.startsWith('@') ? [part] : part.split(/\s+/)))
      .filter((part) => part !== '')
      .map(withoutUrl);
    const valid = value.length > 0 && value.every((part) => parseAddress(part) !== undefined);
    return valid ? { value } : { expected: this.allowed };
  },
  print: (value) => value.join(','),
};

/** The value of --join: either addresses, or an invitation token that contains an address. */
export const joinTarget: SettingKind<readonly string[]> = {
  ...addresses,
  placeholder: 'ADDRESS[,ADDRESS…]|TOKEN',
  allowed: `a token of \`dqlited cluster invite\`, or ${addresses.allowed}`,
  brief: '',
  read: (text) => (isToken(bare(text)) ? { value: [bare(text)] } : addresses.read(text)),
};

/** Any non-empty string. `allowed` describes the expected value. */
export function anyText(placeholder: string, allowed: string): SettingKind<string> {
  return {
    placeholder,
    allowed,
    type: 'string',
    read: (text) => (text === '' || text.includes('\0') ? { expected: allowed } : { value: text }),
    print: String,
  };
}

/** The units that a bare number can stand for, each with its length in milliseconds. */
const plainUnitsMs = { MS: 1, US: 0.001, SECONDS: 1000 } as const;
const plainUnitNames = { MS: 'milliseconds', US: 'microseconds', SECONDS: 'seconds' } as const;

/**
 * A duration from `min` to `max`, measured in `unit`. It is written as a bare number or with an
 * explicit unit, such as `5s`.
 */
export function time(
  unit: keyof typeof plainUnitsMs,
  min: number,
  max: number,
): SettingKind<number> {
  const allowed = `a time from ${min} to ${max} ${plainUnitNames[unit]}, or with a unit like 5s`;
  return {
    placeholder: unit,
    allowed,
    brief: `${min} to ${max}`,
    type: 'number | string',
    read(written) {
      const text = bare(written);
      const exact = parseCount(text) ?? (parseTime(text) ?? Number.NaN) / plainUnitsMs[unit];
      // For many settings 0 means "never", so reject a positive duration that is so small that it
      // would be rounded to 0.
      return within(exact > 0 && exact < 0.5 ? undefined : Math.round(exact), min, max, allowed);
    },
    print: String,
  };
}

/** A path, relative to the working directory or to `~`. */
export function path(placeholder: string): SettingKind<string> {
  const kind = anyText(placeholder, 'a path');
  return {
    ...kind,
    brief: '',
    read: (text) => ('value' in kind.read(text) ? readPath(text) : kind.read(text)),
  };
}

const unitsMs = { ms: 1, s: 1000, min: 60_000, h: 3_600_000, day: 86_400_000 } as const;

/** Formats a duration in the largest unit that divides it evenly. */
function printTime(ms: number): string {
  const [unit, unitMs] = Object.entries(unitsMs).findLast(([, one]) => ms % one === 0) ?? ['ms', 1];
  const count = ms / unitMs;
  return `${count} ${unit}${unit === 'day' && count !== 1 ? 's' : ''}`;
}

/**
 * A duration that is typically long, such as `30 days`. A bare number means milliseconds, as in
 * other settings, but triggers a warning because that is rarely intended.
 */
export function duration(minMs: number, maxMs: number): SettingKind<number> {
  const allowed = `a time from ${printTime(minMs)} to ${printTime(maxMs)}, like "500 ms", "10 s", "5 min", "12 h" or "30 days"`;
  return {
    placeholder: 'TIME',
    allowed,
    brief: `${printTime(minMs)} to ${printTime(maxMs)}`,
    type: 'number | string',
    read(text) {
      const reading = time('MS', minMs, maxMs).read(text);
      if (!('value' in reading)) return { expected: allowed };
      const { value } = reading;
      if (value === 0 || parseCount(bare(text)) === undefined) return reading;
      const warning = `has no unit, so it means ${value} ms: add a unit, like "${printTime(value)}" or "${printTime(value * 1000)}"`;
      return { value, warning };
    },
    print: printTime,
  };
}

/**
 * A duration after which data is deleted. It needs a unit, because seconds that were read as
 * milliseconds would destroy nearly everything.
 */
export function retention(minMs: number, maxMs: number): SettingKind<number> {
  const kind = duration(minMs, maxMs);
  const expected = 'a time with a unit, like "12 h" or "30 days"';
  return {
    ...kind,
    read: (text) => (/^[\d._]+$/.test(bare(text)) ? { expected } : kind.read(text)),
  };
}

/** The location of a backup archive: a directory or an S3 URL. */
export const archiveLocation: SettingKind<string> = {
  placeholder: 'DIR|URL',
  allowed: 'a directory, or s3://BUCKET/PATH',
  brief: '',
  type: 'string',
  read(text) {
    // A mistyped URL must not silently become a local directory. A directory with such a name can
    // still be written as `./s3:x`.
    const isLikeUrl = text.includes('://') || /^(s3[an]?|gs|https?|file|arn):|^s3\/\//i.test(text);
    const isLocation = /^s3:\/\/[^/]+/.test(text) || !(text === '' || isLikeUrl);
    return isLocation && !text.includes('\0') ? readPath(text) : { expected: this.allowed };
  },
  print: String,
};

/** Comma-separated paths. The configuration file also accepts a YAML list. */
export const paths: SettingKind<readonly string[]> = {
  placeholder: 'FILE[,FILE…]',
  allowed: 'one or more paths, separated by commas',
  brief: '',
  type: 'string | readonly string[]',
  read(text) {
    const value = text.split(',').map((part) => part.trim());
    if (value.includes('') || text.includes('\0')) return { expected: this.allowed };
    return { value: value.map((one) => readPath(one).value) };
  },
  print: (value) => value.join(','),
};

/**
 * One of `words`, matched case-insensitively.
 * @param others aliases for some of the words
 */
export function choice<const Word extends string>(
  words: readonly Word[],
  others: { readonly [name: string]: NoInfer<Word> } = {},
): SettingKind<Word> {
  const allowed = `one of ${words.join(', ')}`;
  return {
    placeholder: words.join('|'),
    allowed,
    brief: '',
    type: words.map((word) => `'${word}'`).join(' | '),
    read(text) {
      const given = bare(text).toLowerCase();
      const word = words.find((candidate) => candidate === given || candidate === others[given]);
      return word === undefined ? { expected: allowed } : { value: word };
    },
    print: String,
  };
}

const builtEngines = choice(['sqlite-wasm', 'sqlite-full', 'wa-sqlite']);

/** The name of a build of SQLite, or the path of a user's own. */
export const engineBuild: SettingKind<
  'sqlite-wasm' | 'sqlite-full' | 'wa-sqlite' | `${string}.wasm`
> = {
  placeholder: `${builtEngines.placeholder}|FILE.wasm`,
  allowed: `${builtEngines.allowed}, or a file whose name ends with .wasm`,
  brief: '',
  type: `${builtEngines.type} | \`\${string}.wasm\``,
  read(text) {
    if (/^[^\0]+\.wasm$/.test(text)) return { value: readPath(text).value as `${string}.wasm` };
    const reading = builtEngines.read(text);
    return 'value' in reading ? reading : { expected: this.allowed };
  },
  print: String,
};

/** A boolean. On the command line, the flag takes no value. */
export const flag: SettingKind<boolean> = {
  placeholder: '',
  allowed: 'true or false',
  brief: '',
  type: 'boolean',
  read(text) {
    if (/^(true|yes|y|on|1)$/i.test(bare(text))) return { value: true };
    return /^(false|no|n|off|0)$/i.test(bare(text)) ? { value: false } : { expected: this.allowed };
  },
  print: String,
};

/**
 * A comma-separated list of the subsystems to trace. The configuration file also accepts a YAML
 * list.
 */
export const traced: SettingKind<readonly TracePart[]> = {
  placeholder: '1|PART[,PART…]',
  allowed: `1 (all but parameters), 0 (nothing) or parts, separated by commas: ${tracePartNames.join(', ')}`,
  brief: '1 for every part except parameters, 0 for none, or a list of parts',
  type: 'string | readonly string[]',
  read(text) {
    const parts = new Set<TracePart>();
    const switched = flag.read(text);
    if ('value' in switched) return { value: switched.value ? usualTraceParts : [] };
    for (const word of bare(text)
      .toLowerCase()
      .split(',')
      .map((one) => one.trim())) {
      const named = word === '1' ? usualTraceParts : tracePartNames.filter((part) => part === word);
      if (named.length === 0) return { expected: this.allowed };
      for (const part of named) parts.add(part);
    }
    return { value: [...parts] };
  },
  print: (value) => value.join(',') || '0',
};

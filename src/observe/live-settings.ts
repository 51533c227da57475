import type { SessionLimits } from '../gateway/ports/limits.ts';
import type { Config } from '../settings/config.ts';
import { type SettingName, settingNamed, settingNames, settingOf } from '../settings/options.ts';

/** The current state of one setting in a running server. */
export type SettingStatus = {
  readonly name: SettingName;
  /** The value as an operator would write it. Undefined if the setting is not set. */
  readonly value: string | undefined;
  /** The unit of a value that is written as a bare number, if that is a time in milliseconds. */
  readonly unit?: 'ms';
  /** A one-sentence description, without a final period. */
  readonly doc: string;
  /** Whether the setting can be changed at runtime. */
  readonly live: boolean;
  /** Whether the setting has been changed since startup. */
  readonly changed: boolean;
};

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/**
 * Maps each setting that can be changed at runtime to the session limit that it controls. Sessions
 * reread these limits on every use, so a change takes effect immediately.
 */
const liveLimits = {
  busyTimeout: 'busyTimeoutMs',
  idleTransactionTimeout: 'idleTransactionTimeoutMs',
  statementTimeout: 'statementTimeoutMs',
  queryStallTimeout: 'maxStalledQueryMs',
  slowStatement: 'slowStatementMs',
} as const satisfies { readonly [name in SettingName]?: keyof SessionLimits };

/** The settings of a running server. Changes are not persisted. */
export class LiveSettings {
  readonly #values: Record<string, unknown>;
  readonly #config: Config;
  readonly #limits: Mutable<SessionLimits>;
  readonly #setLogLevel: (level: Config['logLevel']) => void;

  constructor(
    config: Config,
    limits: SessionLimits,
    setLogLevel: (level: Config['logLevel']) => void,
  ) {
    this.#config = config;
    this.#values = { ...config };
    this.#limits = limits;
    this.#setLogLevel = setLogLevel;
  }

  /** The configuration, including the changes since the start. */
  get current(): Config {
    return this.#values as unknown as Config;
  }

  list(): SettingStatus[] {
    return settingNames.map((name) => {
      const { doc, kind, live } = settingOf(name);
      const value = this.#values[name];
      return {
        name,
        value: value === undefined ? undefined : kind.print(value),
        ...(kind.placeholder === 'MS' && { unit: 'ms' }),
        doc,
        live: live === true,
        changed: value !== this.#config[name],
      };
    });
  }

  /** Changes a setting. Returns an error message, or undefined on success. */
  change(name: string, text: string): string | undefined {
    const known = settingNamed(name);
    if (known === undefined) return `there is no setting "${name}"`;
    const { kind, live } = settingOf(known);
    if (live !== true) return `a change of "${name}" needs a restart of the server`;
    const reading = kind.read(text);
    if (!('value' in reading)) return `it must be ${reading.expected}, not "${text}"`;
    this.#values[known] = reading.value;
    if (known === 'idleTransactionTimeout') this.#limits.isIdleTimeoutExplicit = true;
    if (known === 'logLevel') this.#setLogLevel(reading.value as Config['logLevel']);
    else this.#limits[liveLimits[known as keyof typeof liveLimits]] = reading.value as number;
    return undefined;
  }
}

import type { SessionLimits } from '../../gateway/ports/limits.ts';
import type { Config } from '../settings/config.ts';
import { type SettingName, settingNamed, settingNames, settingOf } from '../settings/options.ts';

/** A setting as a running server has it. */
export type SettingStatus = {
  readonly name: SettingName;
  /** As operators write it. Undefined: it has no value. */
  readonly value: string | undefined;
  /** What the setting means, in one sentence without full stop. */
  readonly doc: string;
  /** The setting can be changed while the server runs. */
  readonly live: boolean;
  /** The setting was changed since the server has started. */
  readonly changed: boolean;
};

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/** The limits that sessions read each time when they need them, by the setting that changes them. */
const liveLimits = {
  busyTimeout: 'busyTimeoutMs',
  idleTransactionTimeout: 'idleTransactionTimeoutMs',
  statementTimeout: 'statementTimeoutMs',
  queryStallTimeout: 'maxStalledQueryMs',
  slowStatement: 'slowStatementMs',
} as const satisfies { readonly [name in SettingName]?: keyof SessionLimits };

/** The settings of a running server. Changes are forgotten when the server ends. */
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

  list(): SettingStatus[] {
    return settingNames.map((name) => {
      const { doc, kind, live } = settingOf(name);
      const value = this.#values[name];
      return {
        name,
        value: value === undefined ? undefined : kind.print(value),
        doc,
        live: live === true,
        changed: value !== this.#config[name],
      };
    });
  }

  /** Changes a setting. Returns why that is not possible, or undefined. */
  change(name: string, text: string): string | undefined {
    const known = settingNamed(name);
    if (known === undefined) return `there is no setting "${name}"`;
    const { kind, live } = settingOf(known);
    if (live !== true) return `a change of "${name}" needs a restart of the server`;
    const reading = kind.read(text);
    if (!('value' in reading)) return `it must be ${reading.expected}, not "${text}"`;
    this.#values[known] = reading.value;
    if (known === 'logLevel') this.#setLogLevel(reading.value as Config['logLevel']);
    else this.#limits[liveLimits[known as keyof typeof liveLimits]] = reading.value as number;
    return undefined;
  }
}

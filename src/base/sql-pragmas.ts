/** What the server and the client need to know about a pragma. */
export interface PragmaTraits {
  /**
   * What the pragma changes when it is given an argument:
   * - `nothing`: the argument names what to report, or is ignored.
   * - `connection`: a setting, which has to follow the session to other threads and servers.
   * - `database`: data, which is committed or rolled back with the transaction.
   */
  readonly changes: 'nothing' | 'connection' | 'database';
  /** When the pragma may write to the database. */
  readonly writes?: 'withArgument' | 'always';
  /** The cache from which SQLite computes the result, and which must be refreshed first. */
  readonly reports?: 'schema' | 'integrity';
  /**
   * The value is separate for each database of a connection. With `allByDefault`, a pragma that
   * names no database sets it on all.
   */
  readonly perDatabase?: true | 'allByDefault';
  /** SQLite keeps the previous value unless the argument, in lower case, matches this. */
  readonly accepts?: RegExp;
  /** SQLite returns the new value when it is set. */
  readonly confirms?: true;
  /** The setting cannot affect a plain read, which may therefore run on a shared connection. */
  readonly readNeutral?: true;
  /** Nor can it affect an INSERT, UPDATE or DELETE. */
  readonly writeNeutral?: true;
  /** The server accepts a value, because setup scripts often set one, but it has no effect. */
  readonly ignored?: true;
  /** A new value takes effect only outside a transaction, or only before the lock is requested. */
  readonly setBefore?: 'transaction' | 'lock';
  /** Clients may not set a value. */
  readonly denied?: true;
}

const report = { changes: 'nothing' } as const;
const schemaReport = { ...report, reports: 'schema' } as const;
const integrityReport = { ...report, reports: 'integrity' } as const;
const fixed = { changes: 'nothing', ignored: true } as const;
const setting = { changes: 'connection' } as const;
const neutralSetting = { ...setting, readNeutral: true } as const;
const harmlessSetting = { ...neutralSetting, writeNeutral: true } as const;
const ignoredSetting = { ...harmlessSetting, ignored: true } as const;
const stored = { changes: 'database', writes: 'withArgument', perDatabase: true } as const;
const maintenance = { changes: 'database', writes: 'always' } as const;

/** Every pragma of SQLite. A test compares this table with `PRAGMA pragma_list`. */
export const pragmaTable: Readonly<Record<string, PragmaTraits>> = {
  analysis_limit: { ...harmlessSetting, confirms: true, accepts: /^(\d+|0x[\da-f]+)$/ },
  application_id: stored,
  auto_vacuum: { ...neutralSetting, writes: 'withArgument', perDatabase: true },
  automatic_index: setting,
  busy_timeout: { ...harmlessSetting, setBefore: 'lock', confirms: true },
  // The memory of the page cache is shared by all clients.
  cache_size: { ...ignoredSetting, perDatabase: true },
  cache_spill: { ...ignoredSetting, perDatabase: true },
  case_sensitive_like: setting,
  cell_size_check: setting,
  checkpoint_fullfsync: neutralSetting,
  collation_list: report,
  compile_options: report,
  count_changes: setting,
  data_version: { ...report, confirms: true },
  database_list: report,
  defer_foreign_keys: neutralSetting,
  empty_result_callbacks: setting,
  encoding: fixed,
  foreign_key_check: schemaReport,
  foreign_key_list: schemaReport,
  foreign_keys: { ...neutralSetting, setBefore: 'transaction' },
  freelist_count: report,
  full_column_names: setting,
  fullfsync: neutralSetting,
  function_list: report,
  // The limit would apply to the whole engine, which all clients share.
  hard_heap_limit: { ...setting, denied: true },
  ignore_check_constraints: neutralSetting,
  incremental_vacuum: maintenance,
  index_info: schemaReport,
  index_list: schemaReport,
  index_xinfo: schemaReport,
  integrity_check: integrityReport,
  journal_mode: { ...fixed, perDatabase: 'allByDefault', confirms: true },
  journal_size_limit: { ...ignoredSetting, perDatabase: true, confirms: true },
  legacy_alter_table: neutralSetting,
  locking_mode: { ...fixed, perDatabase: true, confirms: true },
  max_page_count: {
    ...setting,
    perDatabase: true,
    confirms: true,
    accepts: /^(?![0x]+$)(\d+|0x[\da-f]+)$/,
  },
  mmap_size: { ...ignoredSetting, perDatabase: true, confirms: true },
  module_list: report,
  optimize: maintenance,
  page_count: report,
  page_size: { ...fixed, perDatabase: true },
  pragma_list: report,
  query_only: neutralSetting,
  quick_check: integrityReport,
  read_uncommitted: ignoredSetting,
  recursive_triggers: neutralSetting,
  reverse_unordered_selects: setting,
  schema_version: stored,
  secure_delete: { ...neutralSetting, perDatabase: 'allByDefault', confirms: true },
  short_column_names: setting,
  shrink_memory: report,
  soft_heap_limit: { ...ignoredSetting, confirms: true },
  synchronous: { ...ignoredSetting, perDatabase: true },
  table_info: schemaReport,
  table_list: schemaReport,
  table_xinfo: schemaReport,
  temp_store: ignoredSetting,
  temp_store_directory: setting,
  threads: { ...neutralSetting, confirms: true },
  trusted_schema: setting,
  user_version: stored,
  wal_autocheckpoint: { ...ignoredSetting, confirms: true },
  wal_checkpoint: { ...fixed, confirms: true },
  writable_schema: setting,
};

/**
 * Another name for `foreign_keys`, under which a new value also takes effect inside a transaction,
 * and does not confirm a drop. The value `default` is that of the database's setting. `dqlited migrate` relies on this pragma doing
 * nothing where it is unknown, as on C dqlite and on 0.9.0.
 */
export const switchKeysPragma = 'dqlited_foreign_keys';

/**
 * Looks up a pragma by its lower-case name. An unknown one counts as a setting, which is the safe
 * assumption for a client whose server has a newer SQLite.
 */
export function pragmaTraits(name: string): PragmaTraits {
  return (Object.hasOwn(pragmaTable, name) ? pragmaTable[name] : undefined) ?? setting;
}

/** Interprets the argument of a Boolean pragma. As in SQLite, anything unrecognized means off. */
export function isOn(argument: string): boolean {
  if (/^\+?\d/.test(argument)) return (Number(argument) | 0) !== 0;
  return /^(on|yes|true)$/i.test(argument);
}

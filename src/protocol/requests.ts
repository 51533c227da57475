import { DqliteError, type ErrorName } from '../base/errors.ts';
import type { Frame } from './framer.ts';
import {
  blob,
  count64,
  int64,
  type Kind,
  listOf,
  nameText,
  optional,
  structOf,
  takeLastText,
  takeWholeText,
  text,
  textBytes,
  uint32,
  uint64,
} from './kinds.ts';
import { leaseRequestTable } from './leases.ts';
import { pageRequestTable } from './page-access.ts';
import { parameters } from './parameters.ts';
import { relayRequestTable } from './relay.ts';
import { type AnyMessageOf, codecOf, extensionSchema, type MessageOf } from './table.ts';

/**
 * The maximum length of a database name. C servers allow 512 bytes for the path, including
 * directory and suffix.
 */
export const maxNameBytes = 504;

const openedName: Kind<string> = {
  ...nameText,
  name: `text (${maxNameBytes} bytes at most)`,
  read(from) {
    const name = takeWholeText(from);
    if (name.length > maxNameBytes) throw DqliteError.of('databaseNameTooLong');
    return name.toString('latin1');
  },
};

const dumpedName: Kind<string> = {
  ...nameText,
  read: (from) => takeLastText(from).toString('latin1'),
};

const onlySql: Kind<Uint8Array> = { ...textBytes, read: takeLastText };

/** The schema number that turns a CLIENT message into dqlited's own `logIn` request. */
const loginSchema = extensionSchema + 1;
/** The schema number that turns a PREPARE message into dqlited's own `script` request. */
const scriptSchema = extensionSchema + 1;
/**
 * The schema numbers that turn a DUMP message into dqlited's own `list`, `checkedDump` and
 * `listPage` requests.
 */
const listSchema = extensionSchema + 1;
const checkedDumpSchema = extensionSchema + 2;
const listPageSchema = extensionSchema + 3;
/**
 * The schema numbers that turn a DESCRIBE message into one of dqlited's own requests: for a page,
 * for a database's settings, or for change feed records.
 */
const pageSchema = extensionSchema + 1;
const settingsSchema = extensionSchema + 2;
const statisticsSchema = extensionSchema + 16;
const changesSchema = extensionSchema + 4;
const backupSchema = extensionSchema + 5;
const flushSchema = extensionSchema + 17;
const compactSchema = extensionSchema + 24;
const manageSchema = extensionSchema + 64;

/**
 * The fields that dqlited appends to CONNECT. Older versions send only the cluster name, or the
 * name and the id.
 */
interface ConnectTarget {
  /** The cluster name, or empty if the cluster is unnamed. */
  readonly cluster: string;
  /** The id of the server that the sender intends to reach. */
  readonly id?: bigint | undefined;
  /** The sender's capabilities, as a bit set of `peerAbilities`. */
  readonly abilities?: bigint | undefined;
  /** The sender's `Memory` of itself and of the recipient, as JSON. */
  readonly memory?: string | undefined;
}

/** Where the database that a LOAD creates gets its settings. */
export interface LoadTemplate {
  readonly name: string;
  readonly settings?: readonly { readonly name: string; readonly value: string }[] | undefined;
}

/** The fields of LOAD that older clients omit. */
interface LoadCheck {
  readonly digest: bigint;
  readonly onlyNew: number;
  readonly template?: LoadTemplate | undefined;
}

/** The capability bits that a server advertises to its peers. C servers have none of them. */
export const peerAbilities = {
  /** The server can report which pages of a snapshot it is missing. */
  comparesPages: 1n,
  /**
   * The server is a witness (it votes but serves no clients), so it does not accept a leadership
   * transfer.
   */
  isWitness: 2n,
};

const connectTarget: Kind<ConnectTarget> = {
  name: 'text cluster; [uint64] id; [uint64] abilities; [text] memory',
  write(to, { abilities, cluster, id, memory }, schema) {
    text.write(to, cluster, schema);
    if (id === undefined) return;
    uint64.write(to, id, schema);
    optional(uint64).write(to, abilities, schema);
    optional(text).write(to, memory, schema);
  },
  read: (from, schema) => ({
    cluster: text.read(from, schema),
    id: optional(uint64).read(from, schema),
    abilities: optional(uint64).read(from, schema),
    memory: optional(text).read(from, schema),
  }),
  sample: (random, schema) => ({
    cluster: text.sample(random, schema),
    id: optional(uint64).sample(random, schema),
    abilities: optional(uint64).sample(random, schema),
    memory: optional(text).sample(random, schema),
  }),
};

/**
 * The client requests. Fields such as formats and roles are decoded as plain numbers and validated
 * by the request handler, so that a bad value returns an error instead of closing the connection.
 * Extensions of DESCRIBE normally have the format 0, so that a C server that ignores the schema treats
 * them as a harmless DESCRIBE.
 */
export const requestTable = {
  leader: {
    type: 0,
    schemas: [0],
    doc: 'Asks which server is the leader. Send 0. With `0x64716c6974656401` (wait for an election to end) or `0x64716c6974656402` (do not wait), the response is a `route`.',
    fields: { unused: uint64 },
  },
  newestEntry: {
    type: 0,
    schemas: [extensionSchema],
    doc: 'Sent by a follower before it answers reads. The leader confirms its leadership and returns the last entry that it has applied. If `after` is not 0, the leader waits up to a second for an entry later than `after`.',
    fields: { after: count64 },
  },
  client: { type: 1, schemas: [0], doc: 'Registers a client id.', fields: { id: uint64 } },
  actFor: {
    type: 1,
    schemas: [extensionSchema],
    doc: 'Sent by another server before OPEN. The requests that follow are made on behalf of `user`, whom that server has authenticated.',
    fields: { user: text },
  },
  actForToken: {
    type: 1,
    schemas: [loginSchema + 1],
    doc: "Like `actFor`, but for a client with a signed token. `grant` is JSON with the client's rights and their expiry.",
    fields: { grant: text },
  },
  logIn: {
    type: 1,
    schemas: [loginSchema],
    doc: "Sent before OPEN by a client that has no certificate. It carries either a user's name and password, or an empty name and a signed token.",
    fields: { user: text, password: text },
  },
  open: {
    type: 3,
    schemas: [0],
    doc: 'Opens the database for this connection. `vfs` is ignored.',
    fields: { filename: openedName, flags: uint64, vfs: text },
  },
  accept: {
    type: 3,
    schemas: [extensionSchema],
    doc: 'Sets how fresh later reads on a follower must be. They see every write that was acknowledged more than `maxStalenessMs` milliseconds ago, and the log at least up to entry `atLeast`. Both values are initially 0.',
    fields: { maxStalenessMs: count64, atLeast: count64 },
  },
  setCounts: {
    type: 3,
    schemas: [extensionSchema + 1],
    doc: 'Sets the values that `changes()`, `total_changes()` and `last_insert_rowid()` return.',
    fields: { changes: int64, totalChanges: int64, lastInsertRowid: int64 },
  },
  park: {
    type: 3,
    schemas: [extensionSchema + 3],
    doc: 'Marks the connection as idle in a pool until its next request. There is no response. If the server needs the connection slot for another client, it sends error 10250 and closes this connection. Set `continues` to 1 if the same client will send the next request, and to 0 if the connection must then behave like a new one.',
    fields: { continues: uint64 },
  },
  fork: {
    type: 3,
    schemas: [extensionSchema + 2],
    doc: 'Starts a new session on a *fork*, a private copy of the open database for trying out migrations. Repeating the request keeps the fork. Writes to a fork are not replicated, and are discarded when the database is closed. The response is `empty`.',
    fields: { format: uint64 },
  },
  prepare: {
    type: 4,
    schemas: [0, 1],
    doc: 'Compiles the first statement in `sql`. Further statements may follow only with schema 1, and the response then says where they start.',
    fields: { database: uint64, sql: onlySql },
  },
  inspect: {
    type: 4,
    schemas: [extensionSchema],
    doc: 'Compiles the first statement in `sql` and returns its parameters and columns, without keeping the statement.',
    fields: { database: uint64, sql: onlySql },
  },
  script: {
    type: 4,
    schemas: [scriptSchema],
    doc: 'Runs the statements in `sql` in order, until one fails or a time limit is reached. They take no parameters and return no rows. Some C servers take this request for `prepare`, so send it only to a server that supports `batch`.',
    fields: { database: uint64, sql: onlySql },
  },
  exec: {
    type: 5,
    schemas: [0, 1],
    doc: 'Runs a compiled statement that returns no rows.',
    fields: { database: uint32, statement: uint32, parameters },
  },
  query: {
    type: 6,
    schemas: [0, 1],
    doc: 'Runs a compiled statement and returns its rows.',
    fields: { database: uint32, statement: uint32, parameters },
  },
  finalize: {
    type: 7,
    schemas: [0],
    doc: 'Frees a compiled statement.',
    fields: { database: uint32, statement: uint32 },
  },
  execSql: {
    type: 8,
    schemas: [0, 1],
    doc: 'Runs all statements in `sql`. Each statement consumes as many of the parameters as it needs, in order.',
    fields: { database: uint64, sql: textBytes, parameters },
  },
  querySql: {
    type: 9,
    schemas: [0, 1],
    doc: 'Runs `sql`, which must be a single statement, and returns its rows.',
    fields: { database: uint64, sql: textBytes, parameters },
  },
  run: {
    type: 9,
    schemas: [extensionSchema],
    doc: "Like `querySql`, but the rows are followed by the statement's counts and the state of the session.",
    fields: { database: uint64, sql: textBytes, parameters },
  },
  batch: {
    type: 9,
    schemas: [extensionSchema + 1],
    doc: 'Runs many statements in order, until one fails: see [Batches of statements](#batches-of-statements).',
    fields: {
      database: uint64,
      maxBytes: count64,
      following: count64,
      sql: textBytes,
      steps: blob,
      parameters,
    },
  },
  interrupt: {
    type: 10,
    schemas: [0],
    doc: 'Stops a query while its rows are being sent.',
    fields: { database: uint64 },
  },
  connect: {
    type: 11,
    schemas: [0],
    doc: "Sent by another server, with its own id and address. From then on, the connection carries messages between servers. C servers ignore the optional group `meant`: the cluster's name, the intended recipient's id, the sender's abilities (1: compares snapshot pages; 2: is a witness, which serves no clients), and JSON for [detecting rolled-back disks](design/membership.md#outdated-disks) (`Memory` in `src/protocol/milestones.ts`).",
    fields: { id: uint64, address: text, meant: optional(connectTarget) },
  },
  add: {
    type: 12,
    schemas: [0],
    doc: 'Adds a server to the cluster, as a spare.',
    fields: { id: uint64, address: text },
  },
  join: {
    type: 12,
    schemas: [extensionSchema],
    doc: 'Sent by a server that wants to become a member with this id and address. If a member that has lost its data had this address, the new server replaces it. If a member already has this id, its address is updated.',
    fields: { id: uint64, address: text },
  },
  assign: {
    type: 13,
    schemas: [0],
    doc: 'Changes the role of a server. Without `role` the server becomes a voter.',
    fields: { id: uint64, role: optional(uint64) },
  },
  forceAssign: {
    type: 13,
    schemas: [extensionSchema],
    doc: 'Like `assign`, even if too few voters would remain to commit writes.',
    fields: { id: uint64, role: uint64 },
  },
  remove: {
    type: 14,
    schemas: [0],
    doc: 'Removes a server from the cluster.',
    fields: { id: uint64 },
  },
  forceRemove: {
    type: 14,
    schemas: [extensionSchema],
    doc: 'Like `remove`, even if too few voters would remain to commit writes.',
    fields: { id: uint64 },
  },
  dump: {
    type: 15,
    schemas: [0],
    doc: "Returns this server's copy of the whole database, as files.",
    fields: { filename: dumpedName },
  },
  load: {
    type: 15,
    schemas: [extensionSchema],
    doc: 'Uploads pages of an SQLite file, starting at page `first`. When the last of its `pageCount` pages arrives, the file replaces the content of the database in one transaction. `digest` covers all pages sent so far (`src/protocol/pages-digest.ts`), and the server rejects the pages if it does not match. If `onlyNew` is 1, the request fails if the database exists, and if it is 2, if the database has a table or a view. It always fails if the database has been dropped since it was opened. A new database gets the listed `settings`. Without that list, it copies the settings of the database `name`, except the setting `access`.',
    fields: {
      database: uint64,
      first: count64,
      pageCount: count64,
      pages: blob,
      check: optional(
        structOf<LoadCheck>({
          digest: uint64,
          onlyNew: count64,
          template: optional(
            structOf<LoadTemplate>({
              name: nameText,
              settings: optional(listOf(structOf({ name: text, value: text }))),
            }),
          ),
        }),
      ),
    },
  },
  checkedDump: {
    type: 15,
    schemas: [checkedDumpSchema],
    doc: 'Like `dump`, but also returns a digest of the pages.',
    fields: { filename: dumpedName },
  },
  list: {
    type: 15,
    schemas: [listSchema],
    doc: 'Lists the databases on this server that the client may read. The format, 1 to 4, selects the response.',
    fields: { format: uint64 },
  },
  listPage: {
    type: 15,
    schemas: [listPageSchema],
    doc: 'Like `list`, but lists the first `limit` databases whose names follow `after` in byte order. A shorter response is the last page.',
    fields: { format: uint64, limit: count64, after: nameText },
  },
  cluster: {
    type: 16,
    schemas: [0],
    doc: 'Lists the members. Format 1 includes their roles, and format 0 does not.',
    fields: { format: uint64 },
  },
  logs: {
    type: 16,
    schemas: [extensionSchema],
    doc: "Asks the leader how far behind each member's log is. The format is 1.",
    fields: { format: uint64 },
  },
  transfer: {
    type: 17,
    schemas: [0],
    doc: 'Transfers leadership to a server. With `id` 0 the leader chooses the server.',
    fields: { id: uint64 },
  },
  describe: {
    type: 18,
    schemas: [0],
    doc: 'Asks for the failure domain and the weight of this server.',
    fields: { format: uint64 },
  },
  inquire: {
    type: 18,
    schemas: [extensionSchema],
    doc: 'Asks a server for its identity and the cluster that it belongs to. Formats 0 and 1 mean the same. `proposal` is either empty or a proposal to found a cluster: see `src/protocol/report.ts`.',
    fields: { format: uint64, proposal: text },
  },
  statistics: {
    type: 18,
    schemas: [statisticsSchema],
    doc: "Asks for this server's statement statistics on one database, or on all if the name is empty. A nonzero `resets` clears them instead. The response is a `report` with one line of JSON for each statement: see `src/protocol/statement-statistics.ts`.",
    fields: { format: uint64, filename: nameText, resets: uint64 },
  },
  page: {
    type: 18,
    schemas: [pageSchema],
    doc: "Asks for the server's copy of a page, to repair the sender's damaged copy.",
    fields: { format: uint64, filename: nameText, number: count64 },
  },
  settings: {
    type: 18,
    schemas: [settingsSchema],
    doc: 'Asks the leader for the settings of a database. The format is 0 for the values that apply to it, 1 for the defaults of all databases, and 2 for only its own values.',
    fields: { format: uint64, filename: nameText },
  },
  changeSetting: {
    type: 18,
    schemas: [settingsSchema + 1],
    doc: 'Changes one setting of a database, or its default if the format is 1, and then responds like `settings`. The value `default` removes a value. Format 3 changes nothing, and lists the members that would ignore the setting.',
    fields: { format: uint64, filename: nameText, name: text, value: text },
  },
  manage: {
    type: 18,
    schemas: [manageSchema],
    doc: 'Has the leader `create` or `drop` the database `filename`, or make it a `copy` of `source`. Format 0 needs the permission `manage`, and the response is `empty`. Format 1 needs only the permissions that SQL would, and the response is a `report` with the `content` digest of a copy, or the final `totals` of a drop.',
    fields: { format: uint64, action: text, filename: openedName, source: openedName },
  },
  revoke: {
    type: 18,
    schemas: [manageSchema + 1],
    doc: 'Has the leader revoke the tokens that have been issued so far for a `database` or to a `holder`, as `scope` says. The response is `empty`.',
    fields: { format: uint64, scope: text, name: openedName },
  },
  usage: {
    type: 18,
    schemas: [manageSchema + 2],
    doc: 'Asks the leader for databases with their *usage*: statements, rows and execution time. The query and the `report` response are JSON: see `src/protocol/database-usage.ts`.',
    fields: { format: uint64, query: text },
  },
  addUsage: {
    type: 18,
    schemas: [manageSchema + 8],
    doc: "Sent by a member to the leader, which adds the member's usage counts to the totals, once per batch. The batch is JSON: see `src/protocol/usage-batch.ts`. The response is `empty`, once that is committed.",
    fields: { format: uint64, batch: text },
  },
  sendUsage: {
    type: 18,
    schemas: [manageSchema + 9],
    doc: 'Has a member send its usage counts to the leader now, for one database, or for all if the name is empty. The response is `empty`, once it has tried.',
    fields: { format: uint64, filename: openedName },
  },
  finalUsage: {
    type: 18,
    schemas: [manageSchema + 10],
    doc: 'Asks for the usage totals of the database that this connection has dropped last. The `report` response is JSON, and `null` if there are none.',
    fields: { format: uint64 },
  },
  changes: {
    type: 18,
    schemas: [changesSchema],
    doc: "Fills a gap in the sender's change feed. It asks for the feed file that covers log entry `index`, starting at `offset` if that file's number is `segment`. `history` is a hash of the cluster and database names. `format` is 2. A request with format 0 and an empty filename asks whether the server keeps feeds.",
    fields: {
      format: uint64,
      filename: nameText,
      history: text,
      index: count64,
      segment: count64,
      offset: count64,
    },
  },
  ...pageRequestTable,
  ...leaseRequestTable,
  ...relayRequestTable,
  backupSnapshot: {
    type: 18,
    schemas: [backupSchema],
    doc: 'Has the cluster upload a snapshot to the backup archive. The client repeats the request until the `report` response says `done`. Format 1 only looks up the snapshot `id`. `src/protocol/backup.ts` describes the fields.',
    fields: { format: uint64, id: text, acknowledges: uint64, forwarded: uint64 },
  },
  archiveHeartbeat: {
    type: 18,
    schemas: [backupSchema + 1],
    doc: 'Tells a member that the server which writes the backup archive is alive (`src/archive/lease/heartbeat.ts`). In the `report` response, `accepted` means that the member relies on these heartbeats instead of polling the backup storage.',
    fields: { format: uint64, heartbeat: text },
  },
  archiveName: {
    type: 18,
    schemas: [backupSchema + 2],
    doc: "Asks for the name of the cluster's archive. The `report` response is a `Lineage` as JSON (`src/protocol/cluster-lineage.ts`).",
    fields: { format: uint64 },
  },
  flushArchive: {
    type: 18,
    schemas: [flushSchema],
    doc: 'Has the committed log archived now, if the client may write the database. The `report` response is the last archived index, or empty without an archive. `forwarded` is 1 between servers.',
    fields: { format: uint64, filename: nameText, forwarded: uint64 },
  },
  compact: {
    type: 18,
    schemas: [compactSchema],
    doc: "Has every member remove data that was deleted up to log entry `index` from its files. The client repeats the request until the `report` response shows all members done: see `src/protocol/compaction.ts`. Clients send it to the leader with `member` 0, and the leader forwards it with each member's id and the cluster's name.",
    fields: { format: uint64, index: count64, member: uint64, cluster: text },
  },
  weight: {
    type: 19,
    schemas: [0],
    doc: 'Sets the weight of this server.',
    fields: { weight: uint64 },
  },
} as const;

/** Requests that are no longer supported. A server treats them as an unknown type. */
const retiredRequestTable = {
  heartbeat: {
    type: 2,
    schemas: [0],
    doc: 'Sent by clients older than 1.0.',
    fields: { timestamp: uint64 },
  },
} as const;

/** Used only to generate documentation. */
export const retiredRequests = codecOf(retiredRequestTable);

/** The union of all requests, discriminated by `kind`. */
export type Request = AnyMessageOf<typeof requestTable>;

/** The request of kind `K`. */
export type RequestOf<K extends Request['kind']> = MessageOf<typeof requestTable, K>;

/** The codec for requests. */
export const requests = codecOf(requestTable);

/**
 * A request with an unknown type or schema. The client receives `error`, and the connection remains
 * usable.
 */
export interface UnrecognizedRequest {
  readonly kind: 'unrecognized';
  readonly error: ErrorName;
}

const unrecognizedType: UnrecognizedRequest = { kind: 'unrecognized', error: 'unrecognizedType' };
const unrecognizedSchema: UnrecognizedRequest = {
  kind: 'unrecognized',
  error: 'unrecognizedSchema',
};
const unrecognizedSqlSchema: UnrecognizedRequest = {
  kind: 'unrecognized',
  error: 'unrecognizedSqlSchema',
};

/**
 * The request types that accept several schema numbers. For these, an unknown schema is reported as
 * `unrecognizedSqlSchema` rather than `unrecognizedSchema`.
 */
const typesWithSchemas: ReadonlySet<number> = new Set(
  Object.values(requestTable)
    .filter((row) => row.schemas.length > 1)
    .map((row) => row.type),
);

/**
 * Decodes a request. Binary fields are views into the message, not copies.
 * @throws WireError if the body is malformed, in which case the connection must be closed
 * @throws DqliteError `textWithNul` or `databaseNameTooLong`, which is returned to the client and
 * leaves the connection usable
 */
export function decodeRequest(frame: Frame): Request | UnrecognizedRequest {
  const request = requests.decode(frame.type, frame.schema, frame.body);
  if (request !== undefined) return request;
  if (!requests.hasType(frame.type)) return unrecognizedType;
  return typesWithSchemas.has(frame.type) ? unrecognizedSqlSchema : unrecognizedSchema;
}

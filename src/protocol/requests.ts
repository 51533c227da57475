import { DqliteError, type ErrorName } from '../base/errors.ts';
import type { Frame } from './framer.ts';
import {
  blob,
  count64,
  int64,
  type Kind,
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
import { parameters } from './parameters.ts';
import { type AnyMessageOf, codecOf, extensionSchema, type MessageOf } from './table.ts';

/** The longest name of a database. C servers allow a path of 512 bytes with directory and suffix. */
const maxNameBytes = 504;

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

/** CLIENT has another request that only dqlited has. */
const loginSchema = extensionSchema + 1;
/** The same for PREPARE. */
const scriptSchema = extensionSchema + 1;
/** The same for DUMP. */
const listSchema = extensionSchema + 1;
const checkedDumpSchema = extensionSchema + 2;
/** The same for DESCRIBE. */
const pageSchema = extensionSchema + 1;
const settingsSchema = extensionSchema + 2;
const changesSchema = extensionSchema + 4;

/** What a server adds to CONNECT. Older versions send only the name of the cluster, or that and the id. */
interface MeantServer {
  /** Empty: the cluster has no name. */
  readonly cluster: string;
  /** The server that it wants to reach. */
  readonly id?: bigint | undefined;
  /** What it can do: see `peerAbilities`. */
  readonly abilities?: bigint | undefined;
}

/** What a server can do beyond C servers, as other servers need to know it. Each is one bit. */
export const peerAbilities = {
  /** The server can say which pages of a snapshot it lacks. */
  comparesPages: 1n,
  /** The server is a witness: it takes over no leadership. */
  isWitness: 2n,
};

const meantServer: Kind<MeantServer> = {
  name: 'text cluster; [uint64] id; [uint64] abilities',
  write(to, { abilities, cluster, id }, schema) {
    text.write(to, cluster, schema);
    if (id === undefined) return;
    uint64.write(to, id, schema);
    optional(uint64).write(to, abilities, schema);
  },
  read: (from, schema) => ({
    cluster: text.read(from, schema),
    id: optional(uint64).read(from, schema),
    abilities: optional(uint64).read(from, schema),
  }),
  sample: (random, schema) => ({
    cluster: text.sample(random, schema),
    id: optional(uint64).sample(random, schema),
    abilities: optional(uint64).sample(random, schema),
  }),
};

/**
 * The requests of clients. Fields such as a format or a role are numbers here: the handler of the request checks them,
 * so that the client gets an error and keeps its connection.
 */
export const requestTable = {
  leader: {
    type: 0,
    schemas: [0],
    doc: 'Asks which server is the leader.',
    fields: { unused: uint64 },
  },
  newestEntry: {
    type: 0,
    schemas: [extensionSchema],
    doc: 'A follower asks this before it answers reads: the leader proves that it leads, and tells the entry that it has applied last. Unless `after` is 0, it waits up to a second for a later one.',
    fields: { after: count64 },
  },
  client: { type: 1, schemas: [0], doc: 'Registers a client id.', fields: { id: uint64 } },
  actFor: {
    type: 1,
    schemas: [extensionSchema],
    doc: 'Sent by another server, before OPEN: the requests that follow are those of this user, whose name it has checked.',
    fields: { user: text },
  },
  actForToken: {
    type: 1,
    schemas: [loginSchema + 1],
    doc: 'Like `actFor`, for a client with a signed token: `grant` is JSON with its rights and their end. Older servers refuse it, so the client gets no rights there.',
    fields: { grant: text },
  },
  logIn: {
    type: 1,
    schemas: [loginSchema],
    doc: 'Sent before OPEN by a client without a certificate: the name and the password of a user, or an empty name and a signed token.',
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
    doc: 'Later reads on a follower see everything that was acknowledged more than `maxStalenessMs` milliseconds ago, and the entry `atLeast` of the log. Both are 0 at first.',
    fields: { maxStalenessMs: count64, atLeast: count64 },
  },
  setCounts: {
    type: 3,
    schemas: [extensionSchema + 1],
    doc: 'Sets what `changes()`, `total_changes()` and `last_insert_rowid()` return. A server sends it when it gives a session to another client.',
    fields: { changes: int64, totalChanges: int64, lastInsertRowid: int64 },
  },
  prepare: {
    type: 4,
    schemas: [0, 1],
    doc: 'Compiles the first statement of a text. Only with schema 1 may more statements follow; the answer says where they start.',
    fields: { database: uint64, sql: onlySql },
  },
  inspect: {
    type: 4,
    schemas: [extensionSchema],
    doc: 'Compiles the first statement of a text, and tells its parameters and columns. Keeps nothing.',
    fields: { database: uint64, sql: onlySql },
  },
  script: {
    type: 4,
    schemas: [scriptSchema],
    doc: 'Runs the statements of a text in order, until one fails or some time has passed. They return no rows and have no parameters. With two statements C servers refuse it, whatever their version.',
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
    doc: 'Runs all statements of a text. Each statement takes as many of the parameters as it needs, in order.',
    fields: { database: uint64, sql: textBytes, parameters },
  },
  querySql: {
    type: 9,
    schemas: [0, 1],
    doc: 'Runs the only statement of a text and returns its rows.',
    fields: { database: uint64, sql: textBytes, parameters },
  },
  run: {
    type: 9,
    schemas: [extensionSchema],
    doc: 'The same, followed by its counts and the state of the session.',
    fields: { database: uint64, sql: textBytes, parameters },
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
    doc: 'Sent by another server, with its own id and address. Messages between servers follow on this connection. dqlited adds the name of its cluster, the id of the server that it means, and what it can do (1: it compares the pages of snapshots; 2: it is a witness). C servers ignore all three.',
    fields: { id: uint64, address: text, meant: optional(meantServer) },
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
    doc: 'Sent by a server that wants to be a member with this id and address. A member that had the address before, and has lost its data, is replaced. A member with this id gets the new address.',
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
    doc: 'The same, even if too few voters would be left to commit writes.',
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
    doc: 'The same, even if too few voters would be left to commit writes.',
    fields: { id: uint64 },
  },
  dump: {
    type: 15,
    schemas: [0],
    doc: 'Returns the whole database as files, as this server has it.',
    fields: { filename: dumpedName },
  },
  load: {
    type: 15,
    schemas: [extensionSchema],
    doc: 'Sends pages of an SQLite file, from page `first` on. With the last of its `pageCount` pages, the file replaces the content of the database, in one transaction. `digest` is that of all pages so far (`src/protocol/pages-digest.ts`): the server refuses pages with another one. With `onlyNew` 1 it refuses a database that exists.',
    fields: {
      database: uint64,
      first: count64,
      pageCount: count64,
      pages: blob,
      check: optional(structOf({ digest: uint64, onlyNew: count64 })),
    },
  },
  checkedDump: {
    type: 15,
    schemas: [checkedDumpSchema],
    doc: 'Like DUMP, with a digest of the pages.',
    fields: { filename: dumpedName },
  },
  list: {
    type: 15,
    schemas: [listSchema],
    doc: 'Lists the databases that this server has and the client may read: with the number of their tables for format 2, without it for format 1.',
    fields: { format: uint64 },
  },
  cluster: {
    type: 16,
    schemas: [0],
    doc: 'Lists the members: with their roles for format 1, without them for format 0.',
    fields: { format: uint64 },
  },
  logs: {
    type: 16,
    schemas: [extensionSchema],
    doc: 'Asks the leader how far the log of each member is behind. The format is 1.',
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
    doc: 'Asks for the failure domain and the weight of this server. The format is 0.',
    fields: { format: uint64 },
  },
  inquire: {
    type: 18,
    schemas: [extensionSchema],
    doc: 'Asks a server who it is, and to which cluster it belongs. The format is 0, so that a C server, which ignores the schema, answers it like DESCRIBE. `proposal` is empty, or proposes to found a cluster: see `src/protocol/report.ts`.',
    fields: { format: uint64, proposal: text },
  },
  page: {
    type: 18,
    schemas: [pageSchema],
    doc: 'Asks for a page as the server has it at present. The asking server has lost it on its disk, and knows the right one by its checksum. The format is 0, as in INQUIRE.',
    fields: { format: uint64, filename: nameText, number: count64 },
  },
  settings: {
    type: 18,
    schemas: [settingsSchema],
    doc: 'Asks the leader for the settings of a database. The format is 0, as in INQUIRE.',
    fields: { format: uint64, filename: nameText },
  },
  changeSetting: {
    type: 18,
    schemas: [settingsSchema + 1],
    doc: 'The same, after it has changed one of them.',
    fields: { format: uint64, filename: nameText, name: text, value: text },
  },
  changes: {
    type: 18,
    schemas: [changesSchema],
    doc: 'A server asks for records of a change feed that it lacks: of the segment with the entry `index`, from `offset` on if that is `segment`. `format` is 2 if both servers know format 2 of the records, and otherwise 0.',
    fields: {
      format: uint64,
      filename: nameText,
      history: text,
      index: count64,
      segment: count64,
      offset: count64,
    },
  },
  weight: {
    type: 19,
    schemas: [0],
    doc: 'Sets the weight of this server.',
    fields: { weight: uint64 },
  },
} as const;

/** Requests that are not supported any more. A server answers them like an unknown type. */
const retiredRequestTable = {
  heartbeat: {
    type: 2,
    schemas: [0],
    doc: 'Kept a connection alive. Clients have not sent it since version 1.0.',
    fields: { timestamp: uint64 },
  },
} as const;

/** Only for the documentation. */
export const retiredRequests = codecOf(retiredRequestTable);

/** Any request. Its `kind` says which. */
export type Request = AnyMessageOf<typeof requestTable>;

/** The request of one kind. */
export type RequestOf<K extends Request['kind']> = MessageOf<typeof requestTable, K>;

/** Writes, reads and documents requests. */
export const requests = codecOf(requestTable);

/** A request with an unknown type or schema. The client gets this error and can go on to use the connection. */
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

/** The types that have several schemas. For them the error about an unknown schema has another code. */
const typesWithSchemas: ReadonlySet<number> = new Set(
  Object.values(requestTable)
    .filter((row) => row.schemas.length > 1)
    .map((row) => row.type),
);

/**
 * Decodes a request. Fields with bytes are not copied: they are views of the message.
 * @throws WireError when the body does not fit the type; the connection has to be closed
 * @throws DqliteError `textWithNul`, `databaseNameTooLong`; the client gets this error and can go on to use the connection
 */
export function decodeRequest(frame: Frame): Request | UnrecognizedRequest {
  const request = requests.decode(frame.type, frame.schema, frame.body);
  if (request !== undefined) return request;
  if (!requests.hasType(frame.type)) return unrecognizedType;
  return typesWithSchemas.has(frame.type) ? unrecognizedSqlSchema : unrecognizedSchema;
}

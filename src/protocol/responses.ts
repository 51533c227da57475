import type { Frame } from './framer.ts';
import {
  blob,
  count64,
  int64,
  listOf,
  nameText,
  optional,
  structOf,
  text,
  uint32,
  uint64,
} from './kinds.ts';
import { clientRole } from './roles.ts';
import { describedColumn, describedRowBatch, rowBatch, rowsType } from './rows.ts';
import { type AnyMessageOf, codecOf, extensionSchema, type MessageOf } from './table.ts';

/** The answers of servers to clients. In the code they are called responses. */
export const responseTable = {
  failure: {
    type: 0,
    schemas: [0],
    doc: 'The request failed (docs/errors.md).',
    fields: { code: count64, message: text },
  },
  locatedFailure: {
    type: 0,
    schemas: [extensionSchema],
    doc: 'The same, after OPEN with the flag `describedRows`. `position` is the offset in the SQL text at which SQLite found the mistake, or -1. The state of the session is as in `ran`.',
    fields: {
      code: count64,
      position: int64,
      inTransaction: uint32,
      bound: uint32,
      message: text,
    },
  },
  server: {
    type: 1,
    schemas: [0],
    doc: 'Answers LEADER. If this server knows no leader, the id is 0 and the address is empty.',
    fields: { id: uint64, address: text },
  },
  entry: {
    type: 1,
    schemas: [extensionSchema],
    doc: 'Answers NEWEST_ENTRY.',
    fields: { index: count64, term: count64 },
  },
  welcome: {
    type: 2,
    schemas: [0],
    doc: 'Answers CLIENT. The timeout has no effect.',
    fields: { heartbeatTimeoutMs: count64 },
  },
  servers: {
    type: 3,
    schemas: [0],
    doc: 'Answers CLUSTER with format 1: the members, in the order in which they were added.',
    fields: { servers: listOf(structOf({ id: uint64, address: text, role: clientRole })) },
  },
  logs: {
    type: 3,
    schemas: [extensionSchema],
    doc: 'Answers LOGS, with all voters and standbys. `lastIndex` is the newest entry on its disk, and `lag` the number that it lacks. The times are since its last answer, and since its log was complete or grew. `problem` says why it does not grow, or is empty.',
    fields: {
      logs: listOf(
        structOf({
          id: uint64,
          lastIndex: count64,
          lag: count64,
          answeredMs: count64,
          followedMs: count64,
          problem: text,
        }),
      ),
    },
  },
  database: {
    type: 4,
    schemas: [0],
    doc: 'Answers OPEN. The id is always 0. `described` tells which of the given flags the server heeds: 1 for `describedRows`, plus 2 for `toldState`.',
    fields: { database: uint32, described: uint32 },
  },
  statement: {
    type: 5,
    schemas: [0],
    doc: 'Answers PREPARE with schema 0.',
    fields: { database: uint32, statement: uint32, parameterCount: count64 },
  },
  statementWithTail: {
    type: 5,
    schemas: [1],
    doc: 'Answers PREPARE with schema 1. `tail` is the offset in the SQL text at which the next statement starts.',
    fields: { database: uint32, statement: uint32, parameterCount: count64, tail: count64 },
  },
  statementDetails: {
    type: 5,
    schemas: [extensionSchema],
    doc: 'Answers INSPECT. A parameter without a name has an empty one. `explains` is 1 for EXPLAIN. `tail` is as in `statementWithTail`.',
    fields: {
      tail: count64,
      readOnly: uint32,
      explains: uint32,
      parameters: listOf(text),
      columns: listOf(describedColumn),
    },
  },
  result: {
    type: 6,
    schemas: [0],
    doc: 'Answers EXEC and EXEC_SQL.',
    fields: { lastInsertId: int64, rowsAffected: uint64 },
  },
  ran: {
    type: 6,
    schemas: [extensionSchema],
    doc: 'Answers RUN behind the rows. `rowsAffected` counts the rows that this statement has changed. `inTransaction` is 1 while an explicit transaction is open, or aborted and not yet ended by the client. `bound` is 1 when the session has settings or temporary tables of its own, which another one would lack. A server that has applied the entry `index` of the log shows what this statement has seen and done.',
    fields: {
      lastInsertId: int64,
      rowsAffected: uint64,
      inTransaction: uint32,
      bound: uint32,
      index: optional(count64),
    },
  },
  scriptRan: {
    type: 6,
    schemas: [extensionSchema + 1],
    doc: 'Answers SCRIPT. The first `taken` bytes of the text have run. `code` and `message` say why the next statement has failed, as in `failure`. With `code` 0 none has, and the client sends the rest of the text, if there is any.',
    fields: { taken: count64, code: count64, message: text },
  },
  sessionState: {
    type: 6,
    schemas: [extensionSchema + 2],
    doc: 'Comes before another answer, after OPEN with the flag `toldState`: what another session needs to take the place of this one. The counts are those of `changes()`, `total_changes()` and `last_insert_rowid()`. `settings` are PRAGMA statements. `irreplaceable` is 1 when the session has more than that, such as temporary tables.',
    fields: {
      changes: int64,
      totalChanges: int64,
      lastInsertRowid: int64,
      irreplaceable: count64,
      settings: listOf(text),
    },
  },
  rows: {
    type: rowsType,
    schemas: [0],
    doc: 'Answers QUERY and QUERY_SQL with a part of the rows.',
    fields: { batch: rowBatch },
  },
  describedRows: {
    type: rowsType,
    schemas: [extensionSchema],
    doc: 'The same with the declared types of the columns, after OPEN with the flag `describedRows`. The declared type of an expression is empty.',
    fields: { batch: describedRowBatch },
  },
  empty: {
    type: 8,
    schemas: [0],
    doc: 'Done, without a result.',
    fields: { unused: uint64 },
  },
  loaded: {
    type: 8,
    schemas: [extensionSchema],
    doc: 'Answers a LOAD that has a digest, with what has arrived.',
    fields: { pageCount: count64, digest: uint64 },
  },
  files: {
    type: 9,
    schemas: [0],
    doc: 'Answers DUMP with two files: the database, and an empty write-ahead log.',
    fields: { files: listOf(structOf({ name: nameText, content: blob })) },
  },
  databases: {
    type: 9,
    schemas: [extensionSchema],
    doc: 'Answers LIST. `writtenMs` is the time of the last write, in milliseconds since 1970; 0: it was before this server started.',
    fields: {
      databases: listOf(structOf({ name: nameText, sizeBytes: count64, writtenMs: count64 })),
    },
  },
  databasesWithTables: {
    type: 9,
    schemas: [extensionSchema + 1],
    doc: 'Answers LIST with format 2.',
    fields: {
      databases: listOf(
        structOf({ name: nameText, sizeBytes: count64, writtenMs: count64, tables: count64 }),
      ),
    },
  },
  checkedFiles: {
    type: 9,
    schemas: [extensionSchema + 2],
    doc: 'Answers CHECKED_DUMP.',
    fields: { files: listOf(structOf({ name: nameText, content: blob })), digest: uint64 },
  },
  metadata: {
    type: 10,
    schemas: [0],
    doc: 'Answers DESCRIBE.',
    fields: { failureDomain: uint64, weight: uint64 },
  },
  report: {
    type: 10,
    schemas: [extensionSchema],
    doc: 'Answers INQUIRE with a report in JSON: see `src/protocol/report.ts`.',
    fields: { format: uint64, report: text },
  },
  page: {
    type: 10,
    schemas: [extensionSchema + 1],
    doc: 'Answers PAGE. Without content: this server does not have the page.',
    fields: { content: blob },
  },
  settings: {
    type: 10,
    schemas: [extensionSchema + 2],
    doc: 'Answers SETTINGS and CHANGE_SETTING.',
    fields: { settings: listOf(structOf({ name: text, value: text })) },
  },
  changes: {
    type: 10,
    schemas: [extensionSchema + 3],
    doc: 'Answers CHANGES with `found`, `expired`, `lacking` or `behind`. A request without a filename gets `ready` from a server that knows format 2, and `upgraded` from one that writes it.',
    fields: { outcome: text, segment: count64, from: count64, mark: count64, records: blob },
  },
} as const;

/**
 * The older forms of two answers. They have the same types as the current forms, so only the client that sent the
 * request can know which form it gets.
 */
export const olderResponseTable = {
  serverAddress: {
    type: 1,
    schemas: [0],
    doc: 'Answers LEADER on a connection that began with the legacy handshake.',
    fields: { address: text },
  },
  serverAddresses: {
    type: 3,
    schemas: [0],
    doc: 'Answers CLUSTER with format 0: the members without their roles.',
    fields: { servers: listOf(structOf({ id: uint64, address: text })) },
  },
} as const;

/** Any answer in its current form. Its `kind` says which. */
export type Response = AnyMessageOf<typeof responseTable>;

/** The answer of one kind. */
export type ResponseOf<K extends Response['kind']> = MessageOf<typeof responseTable, K>;

/** What the leader knows about the log of one member. */
export type MemberLog = ResponseOf<'logs'>['logs'][number];

/** Writes, reads and documents answers in their current form. */
export const responses = codecOf(responseTable);

/** Writes, reads and documents answers in their older form. */
export const olderResponses = codecOf(olderResponseTable);

/**
 * Decodes an answer; undefined when its type or schema is unknown.
 * @throws WireError when the body does not fit the type
 */
export function decodeResponse(frame: Frame): Response | undefined {
  return responses.decode(frame.type, frame.schema, frame.body);
}

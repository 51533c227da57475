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
import { leaseResponseTable } from './leases.ts';
import { pageResponseTable } from './page-access.ts';
import { relayResponseTable } from './relay.ts';
import { clientRole } from './roles.ts';
import { describedColumn, describedRowBatch, rowBatch, rowsType } from './rows.ts';
import { type AnyMessageOf, codecOf, extensionSchema, type MessageOf } from './table.ts';

/** The responses that servers send to clients. */
export const responseTable = {
  failure: {
    type: 0,
    schemas: [0],
    doc: 'The request failed. See [Errors](reference/errors.md).',
    fields: { code: count64, message: text },
  },
  locatedFailure: {
    type: 0,
    schemas: [extensionSchema],
    doc: 'Replaces `failure` after an OPEN with the `describedRows` flag. `position` is the offset in the SQL at which SQLite found the error, or -1. `inTransaction` and `bound` are as in `ran`. `committed` is 1 if the statement committed changes before it failed, as `INSERT OR FAIL` can.',
    fields: {
      code: count64,
      position: int64,
      inTransaction: uint32,
      bound: uint32,
      message: text,
      committed: optional(count64),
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
    doc: "Answers LOGS, with one item for each voter and standby. `lastIndex` is the newest entry on the member's disk, and `lag` is the number of entries that it lacks. `answeredMs` is the time since it last responded, and `followedMs` the time since its log last grew or was complete. `problem` explains why its log is not growing, or is empty.",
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
    doc: 'Answers OPEN. The id is always 0. `described` reports which of the requested flags the server supports: 1 for `describedRows`, plus 2 for `toldState`, plus 4 for `batches`. With `batches`, 8 is added if the server accepts messages of 2 MiB, and 16 if it supports `park` and, with `replaces`, closes the previous database even when the OPEN fails.',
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
    doc: 'Answers INSPECT. An unnamed parameter has an empty name. `explains` is 1 for EXPLAIN. `tail` is as in `statementWithTail`.',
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
    doc: 'Answers RUN and BATCH, after the rows. `rowsAffected` is the number of rows that this statement changed. `inTransaction` is 1 while an explicit transaction is open, or is aborted and the client has not ended it yet. `bound` is 1 if the session has settings or temporary tables that another session would lack. Any server that has applied log entry `index` reflects everything that this statement read and wrote. `since` follows only with the `toldState` flag: the database has had its name since that entry or earlier, or does not exist if it is 0.',
    fields: {
      lastInsertId: int64,
      rowsAffected: uint64,
      inTransaction: uint32,
      bound: uint32,
      index: optional(count64),
      since: optional(count64),
    },
  },
  scriptRan: {
    type: 6,
    schemas: [extensionSchema + 1],
    doc: 'Answers SCRIPT. The first `taken` bytes of the SQL have been executed. If the next statement failed, `code` and `message` describe the error, as in `failure`. If `code` is 0, nothing failed, and the client should send the remaining SQL, if any.',
    fields: { taken: count64, code: count64, message: text },
  },
  sessionState: {
    type: 6,
    schemas: [extensionSchema + 2],
    doc: 'Precedes another response, after an OPEN with the `toldState` flag. It contains what another session would need to replace this one. The counts are the values of `changes()`, `total_changes()` and `last_insert_rowid()`, and `settings` is a list of PRAGMA statements. `irreplaceable` is 1 if the session has further state, such as temporary tables.',
    fields: {
      changes: int64,
      totalChanges: int64,
      lastInsertRowid: int64,
      irreplaceable: count64,
      settings: listOf(text),
    },
  },
  stepRan: {
    type: 6,
    schemas: [extensionSchema + 3],
    doc: 'Follows the rows of a step of BATCH, if the server goes on to the next step. The fields are as in `ran`.',
    fields: { lastInsertId: int64, rowsAffected: uint64 },
  },
  rows: {
    type: rowsType,
    schemas: [0],
    doc: 'Answers QUERY and QUERY_SQL with one batch of rows.',
    fields: { batch: rowBatch },
  },
  describedRows: {
    type: rowsType,
    schemas: [extensionSchema],
    doc: 'Replaces `rows` after an OPEN with the `describedRows` flag, and adds the declared type of each column. The declared type of an expression is empty.',
    fields: { batch: describedRowBatch },
  },
  empty: {
    type: 8,
    schemas: [0],
    doc: 'The request succeeded and has no result.',
    fields: { unused: uint64 },
  },
  loaded: {
    type: 8,
    schemas: [extensionSchema],
    doc: 'Answers a LOAD that included a digest, with the count and digest of the pages received.',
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
    doc: 'Answers LIST with format 1. `writtenMs` is the time of the last write in milliseconds since 1970, or 0 if that was before this server started.',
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
  databasesWithSchemas: {
    type: 9,
    schemas: [extensionSchema + 3],
    doc: 'Answers LIST with format 3. `schema` is a fingerprint of the schema, or empty if that cannot be read.',
    fields: {
      databases: listOf(
        structOf({
          name: nameText,
          sizeBytes: count64,
          writtenMs: count64,
          tables: count64,
          schema: text,
        }),
      ),
    },
  },
  databasesWithUsedBytes: {
    type: 9,
    schemas: [extensionSchema + 4],
    doc: 'Answers LIST with format 4. `usedBytes` excludes free pages.',
    fields: {
      databases: listOf(
        structOf({
          name: nameText,
          sizeBytes: count64,
          usedBytes: count64,
          writtenMs: count64,
          tables: count64,
          schema: text,
        }),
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
    doc: 'Answers PAGE and READ_PAGES. For PAGE, the content is empty if this server does not have the page.',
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
    doc: 'Answers CHANGES. `outcome` is `found`, `expired` (the feed starts later), `lacking` (this server has the same gap), `behind` (retry later), or `upgraded` for an empty filename. The feed file starts after log entry `from`, and `mark` is a hash of the last commit before the file.',
    fields: { outcome: text, segment: count64, from: count64, mark: count64, records: blob },
  },
  ...pageResponseTable,
  ...leaseResponseTable,
  ...relayResponseTable,
} as const;

/**
 * The legacy forms of two responses. They share their type codes with the current forms, so only
 * the client that sent the request knows which form to expect.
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

/** The union of all responses in their current form, discriminated by `kind`. */
export type Response = AnyMessageOf<typeof responseTable>;

/** The response of kind `K`. */
export type ResponseOf<K extends Response['kind']> = MessageOf<typeof responseTable, K>;

/** The leader's view of one member's replication progress. */
export type MemberLog = ResponseOf<'logs'>['logs'][number];

/** The codec for responses in their current form. */
export const responses = codecOf(responseTable);

/** The codec for the legacy responses. */
export const olderResponses = codecOf(olderResponseTable);

/**
 * Decodes a response. Returns undefined if its type or schema is unknown.
 * @throws WireError if the body is malformed
 */
export function decodeResponse(frame: Frame): Response | undefined {
  return responses.decode(frame.type, frame.schema, frame.body);
}

import { createWriteStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { DatabaseExists } from '../../admin/databases.ts';
import type { Replaces } from '../../admin/load.ts';
import { Failure } from '../../base/errors.ts';
import { refusalToRead } from '../../gateway/access/access.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import { yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import {
  type SqliteFile,
  type SqliteFileOptions,
  withSqliteFile,
} from '../../sqlite-file/sqlite-file.ts';
import { violationText } from '../../sqlite-file/violation.ts';
import { type DatabaseRoutesDependencies, recordChange, withDatabases } from './database-routes.ts';
import type { Exchange } from './exchange.ts';
import { HttpError, malformed } from './http-error.ts';
import { checkedName } from './named-database.ts';
import { failureOf } from './plain/failure.ts';
import type { Route } from './route.ts';
import { untilDrained } from './until-drained.ts';

export interface FileRoutesDependencies extends DatabaseRoutesDependencies {
  /** The value of --max-temporary-size. */
  readonly maxFileBytes: number;
}

/**
 * Downloads and uploads a database as an SQLite file. It shares its implementation with
 * `dqlited dump` and `dqlited import`.
 */
export function fileRoutes(deps: FileRoutesDependencies): readonly Route[] {
  const place = { path: '/v1/namespaces/:name/file', allowsDatabaseName: true } as const;
  // Allow one import at a time, because each needs disk space, a thread, and a large cache for
  // SQLite's integrity check.
  let isImporting = false;
  const importOne = async (exchange: Exchange): Promise<void> => {
    if (isImporting)
      throw new HttpError(503, 'BUSY', 'this server is importing another file: try again');
    isImporting = true;
    try {
      const warnings = await importFile(exchange, deps);
      exchange.json(warnings.length > 0 ? { warnings } : {});
    } finally {
      isImporting = false;
    }
  };
  return [
    { ...place, method: 'GET', needs: 'login', handle: (exchange) => download(exchange, deps) },
    { ...place, method: 'PUT', needs: 'manage', handle: importOne },
  ];
}

/**
 * Streams a database file to the client with chunked encoding. With a Content-Length, the response
 * would look complete after the last page. Without one, the server can still signal a late failure
 * by aborting the connection.
 */
async function download(exchange: Exchange, deps: FileRoutesDependencies): Promise<void> {
  const { identity, names } = exchange;
  const response = exchange.responseBody('application/vnd.sqlite3');
  const name = checkedName(names.name ?? '');
  const refusal = refusalToRead(identity, nameOfText(name));
  if (refusal !== undefined) throw failureOf(refusal);
  exchange.admit(name, true);
  await withDatabases(exchange, deps, async (databases) => {
    try {
      for await (const chunk of databases.file(name)) {
        if (!response.write(chunk)) await untilDrained(response);
        await yieldIfSliceExpired(chunk.length);
      }
    } catch (error) {
      throw error instanceof Failure ? new HttpError(503, 'BUSY', error.message) : error;
    }
  });
  response.end();
}

/** Imports the uploaded file, and returns the warnings that `dqlited import` would print. */
async function importFile(exchange: Exchange, deps: FileRoutesDependencies): Promise<string[]> {
  const { names, request } = exchange;
  const database = checkedName(names.name ?? '');
  const replaces = replacesOf(exchange);
  if (request.headers['content-range'] !== undefined)
    throw malformed('send the whole file, without Content-Range');
  const name = exchange.query.get('filename') || 'FILE';
  let warnings: string[] = [];
  await withUpload(exchange, deps.maxFileBytes, (path) =>
    withDatabases(exchange, deps, (databases, signal) =>
      withSoundFile(
        path,
        { name, signal, askServer: () => databases.sqlFeatures(database) },
        async (file) => {
          warnings = [...file.notes, ...(await file.sound).map(violationText)];
          // The leader checks too, but not if the schema is unreadable.
          if (replaces === 'empty' && (await databases.hasContent(database)))
            throw notReplaced(database);
          await databases.load(database, file, replaces).catch((error: unknown) => {
            throw replaces === 'empty' && error instanceof DatabaseExists
              ? notReplaced(database)
              : error;
          });
        },
      ),
    ),
  );
  recordChange(exchange, deps, { kind: 'import', database });
  return warnings;
}

function replacesOf({ query, request }: Exchange): Replaces {
  if (request.headers['if-none-match'] === '*') return 'nothing';
  return query.get('replace') === 'true' ? 'anything' : 'empty';
}

function notReplaced(database: string): DatabaseExists {
  return new DatabaseExists(
    `the database "${database}" is not empty: add ?replace=true to replace everything in it`,
  );
}

/**
 * Saves the request body to a temporary file, and calls `work` with its path.
 * @throws HttpError
 */
async function withUpload(
  exchange: Exchange,
  maxBytes: number,
  work: (path: string) => Promise<void>,
): Promise<void> {
  const bytes = Number(exchange.request.headers['content-length']);
  if (Number.isNaN(bytes)) throw new HttpError(411, 'MALFORMED', 'send the file with its length');
  if (bytes > maxBytes) {
    const message = `the file is too large: --max-temporary-size allows ${maxBytes} bytes, and \`dqlited import\` any size`;
    throw new HttpError(413, 'BODY_TOO_LARGE', message);
  }
  const notStored = ({ message }: Error): never => {
    const reason = `the file was not stored in ${tmpdir()} (${message.split(',')[0]})`;
    throw new HttpError(507, 'BODY_INCOMPLETE', `${reason}: use \`dqlited import\``);
  };
  const directory = await mkdtemp(join(tmpdir(), 'dqlited-import-')).catch(notStored);
  try {
    const path = join(directory, 'file');
    // Keep the request alive if writing the file fails, for example on a full disk. Destroying it
    // would close the connection before the error response could be sent.
    const body = exchange.requestBody().iterator({ destroyOnReturn: false });
    await pipeline(body, createWriteStream(path)).catch(notStored);
    await work(path);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Opens an uploaded SQLite file, runs its integrity check to completion, and only then calls
 * `work`. The check comes first because `work` holds the database's write lock. A file that fails
 * the check is reported as the client's error.
 */
async function withSoundFile(
  path: string,
  options: Pick<SqliteFileOptions, 'askServer' | 'name' | 'signal'>,
  work: (file: SqliteFile) => Promise<void>,
): Promise<void> {
  let isSound = false;
  try {
    await withSqliteFile(path, { force: false, isQuick: false, ...options }, async (file) => {
      await file.sound;
      isSound = true;
      await work(file);
    });
  } catch (error) {
    throw !isSound && error instanceof Failure ? malformed(error.message) : error;
  }
}

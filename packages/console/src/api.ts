import type { Operations } from '../../../src/observe/operations.ts';
import { askBeforeUnload } from './leaving.ts';

/** The type of a value after JSON serialization. Integers beyond 2^53 arrive as strings. */
export type Json<T> = T extends bigint
  ? number | string
  : T extends object
    ? { readonly [K in keyof T]: Json<T[K]> }
    : T;

/** The HTTP response body for a method of `Operations`. */
type OperationResult<Q extends keyof Operations> = Json<Awaited<ReturnType<Operations[Q]>>>;

export type Status = OperationResult<'status'>;
export type Member = Status['servers'][number];
export type ClusterOverview = OperationResult<'overview'>;
export type ArchiveContents = OperationResult<'backups'>;
export type SnapshotProgress = OperationResult<'backupSnapshot'>;
export type Load = OperationResult<'load'>;
export type HistorySample = OperationResult<'history'>[number];
export type Session = OperationResult<'sessions'>[number];
export type StatementReport = OperationResult<'statements'>;
export type StatementRow = StatementReport['statements'][number];
export type LogEntry = OperationResult<'log'>[number];
export type Setting = OperationResult<'settings'>[number];

/** The user of the console. */
export interface Viewer {
  readonly name: string;
  /** Whether the user may change the cluster and its settings, and kill other clients' work. */
  readonly mayChange: boolean;
  /** Whether the user manages any names, and so may create databases. */
  readonly mayCreate: boolean;
  /** Whether the user may write to the database that `?database=` names. */
  readonly mayWrite?: boolean;
}

/**
 * Thrown if the server rejects a request or does not respond. The message is suitable for display.
 */
export class RequestFailed extends Error {
  /** The server's error code. */
  readonly code: string | undefined;

  constructor(message: string, code?: string) {
    super(message);
    this.code = code;
  }
}

export function noResponse(): RequestFailed {
  return new RequestFailed('The server is not responding.');
}

/** Returns whether a failed command may have taken effect, so that it is unsafe to repeat. */
export function isUnknownOutcome(error: unknown): boolean {
  return error instanceof RequestFailed && error.code === 'OUTCOME_UNKNOWN';
}

/** An error without a code is a broken connection. */
const transientCodes = [
  undefined,
  'CERTIFICATE_ENDED',
  'NO_LEADER',
  'STOPPING',
  'BUSY',
  'TOO_MANY_SUBSCRIPTIONS',
];

/** Returns whether the error says nothing about the request, so that a read is worth retrying. */
export function isTransient({ code }: RequestFailed): boolean {
  return transientCodes.includes(code);
}

/** Extracts the error from a response whose status is not OK. */
export async function failureOf(response: Response): Promise<RequestFailed> {
  const reply: unknown = await response.json().catch(() => undefined);
  const { code, message } = (reply ?? {}) as { code?: string; message?: string };
  return new RequestFailed(message ?? `The server responded with status ${response.status}.`, code);
}

const timeoutMs = 20_000;
/** The signal for a request that may take any time. */
export const noTimeout = new AbortController().signal;

async function request<T>(path: string, init: RequestInit): Promise<T> {
  const response = await fetch(path, init).catch(() => Promise.reject(noResponse()));
  if (!response.ok) throw await failureOf(response);
  return response.json().catch(() => Promise.reject(noResponse()));
}

/** Like `request`, for every request that changes something. */
async function command<T>(path: string, init: RequestInit): Promise<T> {
  const headers = new Headers(init.headers);
  // A browser silently resends a request if its connection breaks. The server refuses that copy.
  headers.set('dqlited-request-id', crypto.getRandomValues(new Uint32Array(4)).join('-'));
  const release = askBeforeUnload();
  try {
    return await request<T>(path, { ...init, headers });
  } catch (error) {
    // Only the server's own errors have a code. Without one, its response was lost on the way.
    if (!(error instanceof RequestFailed) || error.code !== undefined) throw error;
    const message = `${error.message} The outcome is unknown: check whether the change was made.`;
    throw new RequestFailed(message, 'OUTCOME_UNKNOWN');
  } finally {
    release();
  }
}

/**
 * Sends a GET request and returns the parsed response.
 * @throws RequestFailed
 */
export function getJson<T>(path: string, left = noTimeout): Promise<T> {
  return request(path, { signal: AbortSignal.any([left, AbortSignal.timeout(timeoutMs)]) });
}

/**
 * Posts a request that changes nothing, and returns the parsed response.
 * @throws RequestFailed
 */
export function sendQuery<T>(
  path: string,
  body: unknown,
  signal = AbortSignal.timeout(timeoutMs),
): Promise<T> {
  return request(path, { method: 'POST', body: JSON.stringify(body), signal });
}

/**
 * Sends a request that changes something, and returns the parsed response.
 * @throws RequestFailed, for which `isUnknownOutcome` may be true
 */
export function sendCommand<T>(
  method: 'POST' | 'PUT' | 'DELETE',
  path: string,
  body: unknown = {},
  signal = AbortSignal.timeout(timeoutMs),
): Promise<T> {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return command(path, { method, body: text, signal });
}

/**
 * Uploads a file with no timeout, and returns the server's warnings.
 * @throws RequestFailed
 */
export async function upload(path: string, file: File, headers: HeadersInit): Promise<string[]> {
  const init = { method: 'PUT', body: file, headers };
  return (await command<{ warnings?: string[] }>(path, init)).warnings ?? [];
}

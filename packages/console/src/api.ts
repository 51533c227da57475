import type { Operations } from '../../../src/observe/operations.ts';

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
export type Database = OperationResult<'databases'>[number] & { readonly mayWrite: boolean };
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

/** Extracts the error from a response whose status is not OK. */
export async function failureOf(response: Response): Promise<RequestFailed> {
  const reply: unknown = await response.json().catch(() => undefined);
  const { code, message } = (reply ?? {}) as { code?: string; message?: string };
  return new RequestFailed(message ?? `The server responded with status ${response.status}.`, code);
}

async function request(path: string, init: RequestInit): Promise<unknown> {
  const signal = init.signal ?? AbortSignal.timeout(20_000);
  const response = await fetch(path, { ...init, signal }).catch(() => Promise.reject(noResponse()));
  if (!response.ok) throw await failureOf(response);
  return response.json().catch(() => Promise.reject(noResponse()));
}

/**
 * Sends a GET request and returns the parsed response.
 * @throws RequestFailed
 */
export async function getJson<T>(path: string): Promise<T> {
  return (await request(path, {})) as T;
}

/**
 * Sends a request that changes something, and returns the parsed response.
 * @throws RequestFailed
 */
export async function sendCommand<T>(
  method: 'POST' | 'PUT' | 'DELETE',
  path: string,
  body?: unknown,
  signal?: AbortSignal,
): Promise<T> {
  const text = typeof body === 'string' ? body : JSON.stringify(body ?? {});
  return (await request(path, { method, body: text, ...(signal && { signal }) })) as T;
}

/**
 * Uploads a file with no timeout, and returns the server's warnings.
 * @throws RequestFailed
 */
export async function upload(path: string, file: File, headers: HeadersInit): Promise<string[]> {
  const response = await request(path, {
    method: 'PUT',
    body: file,
    headers,
    signal: new AbortController().signal,
  });
  return (response as { warnings?: string[] }).warnings ?? [];
}

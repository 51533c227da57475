import type { Operations } from '../../../src/operations/observe/operations.ts';

/** A value as it arrives in JSON. Integers beyond 2^53 are texts. */
export type Json<T> = T extends bigint
  ? number | string
  : T extends object
    ? { readonly [K in keyof T]: Json<T[K]> }
    : T;

/** What a method of `Operations` answers over HTTP. */
type Answer<Q extends keyof Operations> = Json<Awaited<ReturnType<Operations[Q]>>>;

export type Status = Answer<'status'>;
export type Member = Status['servers'][number];
export type ClusterOverview = Answer<'overview'>;
export type Load = Answer<'load'>;
export type Moment = Answer<'history'>[number];
export type Database = Answer<'databases'>[number] & { readonly mayWrite: boolean };
export type Session = Answer<'sessions'>[number];
export type SlowText = Answer<'slowStatements'>[number];
export type LogEntry = Answer<'log'>[number];
export type Setting = Answer<'settings'>[number];

/** Who looks at the console. */
export interface Viewer {
  readonly name: string;
  /** The viewer may change the cluster, its settings, and end what others do. */
  readonly mayChange: boolean;
}

/** The server has refused a request, or did not answer. The message is for people. */
export class RequestFailed extends Error {
  /** The server's name for the error. */
  readonly code: string | undefined;

  constructor(message: string, code?: string) {
    super(message);
    this.code = code;
  }
}

export function noAnswer(): RequestFailed {
  return new RequestFailed('The server does not answer.');
}

/** The error in an answer whose status is not OK. */
export async function failureOf(response: Response): Promise<RequestFailed> {
  const answer: unknown = await response.json().catch(() => undefined);
  const { code, message } = (answer ?? {}) as { code?: string; message?: string };
  return new RequestFailed(message ?? `The server answers with status ${response.status}.`, code);
}

async function request(path: string, init: RequestInit): Promise<unknown> {
  const signal = init.signal ?? AbortSignal.timeout(20_000);
  const response = await fetch(path, { ...init, signal }).catch(() => Promise.reject(noAnswer()));
  if (!response.ok) throw await failureOf(response);
  return response.json().catch(() => Promise.reject(noAnswer()));
}

/** Asks the server for something. @throws RequestFailed */
export async function ask<T>(path: string): Promise<T> {
  return (await request(path, {})) as T;
}

/** Makes the server do something. @throws RequestFailed */
export async function order<T>(
  method: 'POST' | 'PUT' | 'DELETE',
  path: string,
  body?: unknown,
  signal?: AbortSignal,
): Promise<T> {
  const text = typeof body === 'string' ? body : JSON.stringify(body ?? {});
  return (await request(path, { method, body: text, ...(signal && { signal }) })) as T;
}

/** Sends a file, for as long as that takes. Returns the server's warnings. @throws RequestFailed */
export async function upload(path: string, file: File, headers: HeadersInit): Promise<string[]> {
  const answer = await request(path, {
    method: 'PUT',
    body: file,
    headers,
    signal: new AbortController().signal,
  });
  return (answer as { warnings?: string[] }).warnings ?? [];
}

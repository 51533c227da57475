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
export type Database = Answer<'databases'>[number];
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
export class RequestFailed extends Error {}

async function request(path: string, init: RequestInit): Promise<unknown> {
  let response: Response;
  try {
    response = await fetch(path, { ...init, signal: init.signal ?? AbortSignal.timeout(20_000) });
  } catch {
    throw new RequestFailed('The server does not answer.');
  }
  const answer: unknown = await response.json().catch(() => undefined);
  if (response.ok) return answer;
  const { message } = (answer ?? {}) as { message?: string };
  throw new RequestFailed(message ?? `The server answers with status ${response.status}.`);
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

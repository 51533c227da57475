import { Failure } from '../base/errors.ts';
import type { Identity } from '../gateway/access/access.ts';
import type { Dated } from '../gateway/ports/session-status.ts';

/** A row of `operationTable`. The HTTP front end's `Route` explains the first five fields. */
export interface OperationRow<Given extends unknown[] = unknown[], Result = unknown> {
  /** Defaults to GET. */
  readonly method?: 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly needs: 'nothing' | 'login' | 'admin';
  readonly isDiagnostic?: true;
  readonly wantsIdentity?: true;
  /** Set if the request contains a secret, which the CLI must not send without TLS. */
  readonly needsTls?: true;
  /** The media type of a result that is sent as text. Other results are sent as JSON. */
  readonly textType?: string;
  /** Puts the arguments into an HTTP request. `names` holds the path parameters. */
  encode?(...given: Given): { names?: OperationRequest['names']; query?: string; body?: string };
  /**
   * Calls `run` with the arguments in an HTTP request, and returns the part of the result that the
   * user may see. By default, there are no arguments and the user sees everything.
   * @param address the address of this server
   * @throws Refusal
   */
  serve?(run: Run<Given, Result>, request: OperationRequest, address: string): Promise<unknown>;
  /** Restores the values in a response that JSON has no type for. */
  revive?(key: string, value: unknown): unknown;
}

/** The implementation of an operation. */
export type Run<Given extends unknown[], Result> = (...given: Given) => Promise<Result>;

/** An HTTP request for an operation. */
export interface OperationRequest {
  readonly identity: Identity;
  readonly names: { readonly [name: string]: string | undefined };
  readonly query: URLSearchParams;
  shortText(): Promise<string>;
  /** Returns the filter for everything in the result that concerns a database. */
  visibility(): Promise<Visibility>;
}

/** Returns true if the user may see a piece of information about a database. */
export type Visibility = (item: Dated & { readonly database?: string | undefined }) => boolean;

/** Declares an operation's types. An operation with arguments must have `encode` and `serve`. */
export function operation<Result extends object | string, Given extends unknown[] = []>(
  row: OperationRow<Given, Result> &
    (Given extends [] ? unknown : { encode: unknown; serve: unknown }),
): OperationRow<Given, Result> {
  return row;
}

/** A refused HTTP request. The server sends it as an error response, and the CLI rethrows it. */
export class Refusal extends Failure {
  readonly status: number;
  readonly code: string;

  constructor(status: number, code: string, message: string) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

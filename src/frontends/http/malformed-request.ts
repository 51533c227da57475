import { type IncomingMessage, METHODS, maxHeaderSize } from 'node:http';
import { HttpError, malformed } from './http-error.ts';
import { headerValues, type RequestHead } from './request-head.ts';

/** The argument of the `clientError` event of `node:http`. */
interface ClientError {
  readonly code?: string | undefined;
  readonly message: string;
  readonly rawPacket?: Buffer;
  /** The position of the error in `rawPacket`. */
  readonly bytesParsed?: number;
}

const requestLine = /^[\w-]+ \S+ HTTP\/\d\.\d\r\n/;
const absoluteUrl = /^https?:\/\/([^/?#]+)\/?(.*)$/i;
/** Some Node.js releases let these bytes through in a URL, and decode them as Latin-1. */
const nonAscii = /[\x80-\xff]/;
/** A leading `@` or `/` is allowed, because clients of a Unix socket may send its name. */
const validHost = /^(?:[@/]|[^\s/\\?#@]*$)/;

/** Returns the response to an error of the HTTP parser, or undefined for one of the socket. */
export function parseErrorOf(error: ClientError): HttpError | undefined {
  const { bytesParsed = 0, code, message, rawPacket } = error;
  if (code?.startsWith('HPE_') !== true) return undefined;
  if (code === 'HPE_HEADER_OVERFLOW') return headTooLarge();
  if (code === 'HPE_INVALID_URL') return invalidUrl();
  // Bytes that aren't HTTP at all get the same codes as an unknown method or version.
  const line = requestLine.exec(rawPacket?.toString('latin1', 0, maxHeaderSize) ?? '')?.[0];
  // A packet may begin with the end of a body, so its first line counts only if the error is there.
  if (line !== undefined && bytesParsed <= line.length) {
    const [method = ''] = line.split(' ');
    if (!METHODS.includes(method)) return notImplemented(`the method ${method}`);
    if (!/\/1\.[01]\r\n$/.test(line)) return unsupportedVersion();
  }
  const status = code === 'HPE_CHUNK_EXTENSIONS_OVERFLOW' ? 413 : 400;
  return new HttpError(status, 'MALFORMED', `the request is not valid HTTP (${message})`);
}

/** Rewrites `GET http://host/path` as `GET /path` with that host (RFC 9112, section 3.2.2). */
export function toOriginForm(request: IncomingMessage): void {
  const [, host, rest] = absoluteUrl.exec(request.url ?? '') ?? [];
  if (host === undefined) return;
  request.url = `/${rest}`;
  request.headers.host = host;
}

/**
 * Returns the error for a request that the parser accepts, but that HTTP forbids or this server
 * does not implement.
 */
export function protocolErrorOf(request: IncomingMessage): HttpError | undefined {
  const { headers, httpVersion, httpVersionMajor, method } = request;
  if (httpVersionMajor > 1) return unsupportedVersion();
  // The parser of Node.js 20.19 accepts these. A proxy may read `Content-Length : 5` differently.
  if (Object.keys(headers).some((name) => name.includes(' '))) {
    return malformed('the name of a header cannot contain a space');
  }
  const hostCount = headerValues(request, 'host').length;
  if (hostCount > 1 || (hostCount === 0 && httpVersion === '1.1')) {
    return malformed('a request needs exactly one Host header');
  }
  if (method === 'CONNECT') return notImplemented('the method CONNECT');
  const codings = headers['transfer-encoding']?.toLowerCase().match(/[^\s,]+/g) ?? [];
  if (codings.length === 0) return undefined;
  if (httpVersion !== '1.1') return malformed('Transfer-Encoding needs HTTP/1.1');
  if (codings.at(-1) !== 'chunked') return malformed('Transfer-Encoding must end in "chunked"');
  return codings.length > 1 ? notImplemented(`the transfer coding ${codings[0]}`) : undefined;
}

/** @throws HttpError if the URL or the host is invalid */
export function checkTarget({ headers, url = '' }: RequestHead): void {
  if (nonAscii.test(url)) throw invalidUrl();
  if (!validHost.test(headers.host ?? '')) throw malformed('the Host header is not a valid host');
}

export function headTooLarge(): HttpError {
  const message = `the URL and headers exceed ${maxHeaderSize} bytes: send long values in the body`;
  return new HttpError(431, 'HEADERS_TOO_LARGE', message);
}

function invalidUrl(): HttpError {
  return malformed('the URL is invalid: percent-encode characters outside ASCII, as in Jos%C3%A9');
}

function notImplemented(what: string): HttpError {
  return new HttpError(501, 'NOT_IMPLEMENTED', `this server does not support ${what}`);
}

function unsupportedVersion(): HttpError {
  return new HttpError(505, 'NOT_IMPLEMENTED', 'this server speaks HTTP/1.1 and HTTP/1.0');
}

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { buffer } from 'node:stream/consumers';

/**
 * Dummy keys for the mock. The metadata service is disabled, so the machine's own credentials are
 * never used.
 */
export const mockEnvironment = {
  AWS_ACCESS_KEY_ID: 'user',
  AWS_SECRET_ACCESS_KEY: 'secret',
  AWS_EC2_METADATA_DISABLED: 'true',
};

/** Serves HTTP on loopback until the test ends. Resolves to the server and its URL. */
export async function serve(t, listener, tls) {
  const server = tls ? createTlsServer(tls, listener) : createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.closeAllConnections();
    server.close();
  });
  return { server, url: `${tls ? 'https' : 'http'}://127.0.0.1:${server.address().port}` };
}

/** A minimal S3 server on loopback that can emulate the quirks of particular object stores. */
export class MockBucket {
  objects = new Map();
  /** The headers of every request received. */
  seen = [];
  /** Called first for each request. Returns a truthy value if it has sent the response. */
  intercept = () => false;
  /** How the ETag in a conditional request is interpreted: `quoted`, `unquoted` or `ignored`. */
  conditions = 'quoted';
  /**
   * How listings are paginated: `tokens`, `markers` (version 1 of the list API only) or `stuck`
   * (always the first page).
   */
  lists = 'tokens';
  pageSize = 2;
  endpoint = '';

  static async start(t, tls) {
    const bucket = new MockBucket();
    bucket.endpoint = (await serve(t, (...exchange) => bucket.respond(...exchange), tls)).url;
    return bucket;
  }

  get location() {
    return { to: 's3://bucket/path', endpoint: this.endpoint, environment: mockEnvironment };
  }

  async respond(request, response) {
    const { headers, method } = request;
    const url = new URL(request.url, 'http://127.0.0.1');
    const key = decodeURIComponent(url.pathname.split('/').slice(2).join('/'));
    const body = await buffer(request);
    const fail = (status, code, more = {}) =>
      response.writeHead(status, more).end(`<Error><Code>${code}</Code></Error>`);
    this.seen.push(headers);
    if (await this.intercept({ method, key, headers, body, response, fail })) return;
    const old = this.objects.get(key);
    if (method === 'PUT') {
      if (!this.#holds(headers, old)) return fail(412, 'PreconditionFailed');
      this.objects.set(key, body);
      return response.writeHead(200, { etag: `"${md5(body)}"` }).end();
    }
    if (method === 'DELETE') {
      this.objects.delete(key);
      return response.writeHead(204).end();
    }
    if (key === '') return response.end(this.#list(url.searchParams));
    if (old === undefined) return fail(404, 'NoSuchKey');
    return response.writeHead(200, { etag: `"${md5(old)}"` }).end(old);
  }

  #holds({ 'if-match': match, 'if-none-match': noneMatch }, old) {
    if (this.conditions === 'ignored') return true;
    if (noneMatch === '*') return old === undefined;
    if (match === undefined) return true;
    return old && match === (this.conditions === 'quoted' ? `"${md5(old)}"` : md5(old));
  }

  #list(query) {
    const prefix = query.get('prefix') ?? '';
    const after = {
      tokens: query.get('continuation-token') ?? query.get('start-after'),
      markers: query.get('marker'),
    }[this.lists];
    const names = [...this.objects.keys()]
      .filter((name) => name.startsWith(prefix))
      .map((name) => prefix + name.slice(prefix.length).replace(/\/.*/, '/'));
    const all = [...new Set(names)].sort().filter((name) => name > (after ?? ''));
    const page = all.slice(0, this.pageSize);
    const items = page.map((name) =>
      name.endsWith('/')
        ? `<CommonPrefixes><Prefix>${name}</Prefix></CommonPrefixes>`
        : `<Contents><Key>${name}</Key></Contents>`,
    );
    const isTruncated = all.length > page.length;
    if (isTruncated && this.lists === 'tokens') {
      items.push(`<NextContinuationToken>${page.at(-1)}</NextContinuationToken>`);
    }
    return `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${items.join('')}</ListBucketResult>`;
  }
}

function md5(bytes) {
  return createHash('md5').update(bytes).digest('hex');
}

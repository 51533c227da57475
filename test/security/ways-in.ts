import { once } from 'node:events';
import { Agent, request as secureRequest } from 'node:https';
import { connect, type SecureVersion } from 'node:tls';
import type { Test } from 'tap';
import { execute } from '../support/libsql.ts';
import type { ServerProcess } from '../support/server-process.ts';
import { ask, HranaSocket } from '../support/web-client.ts';
import { frame, handshake, request, text, WireConnection } from '../support/wire.ts';

/** The credentials that a client presents. `secret` is a token or `NAME:PASSWORD`. */
export interface Credential {
  readonly tls: { ca: string; servername: string; cert?: string; key?: string };
  readonly secret?: string;
}

/** Where a client connects. The database has a table `t`, and no other client uses it. */
export interface Place {
  readonly server: ServerProcess;
  readonly other: ServerProcess;
  readonly leads: boolean;
  readonly database: string;
}

/** An authenticated client. */
export interface Visit {
  /**
   * Resolves when the server disconnects the client. Undefined if there is no connection to close.
   */
  readonly ended?: Promise<unknown>;
  /** Whether the client has written a row in a transaction, which `goesOn` commits. */
  readonly writes?: boolean;
  /**
   * Presents a renewed credential, if the protocol supports that. Returns false if it is rejected.
   */
  renew?(credential: Credential): Promise<boolean> | boolean;
  /** Returns whether the client is still served. */
  goesOn(): Promise<boolean>;
}

type Way = (t: Test, credential: Credential, place: Place) => Promise<Visit>;

const begin = ['BEGIN', 'INSERT INTO t VALUES (1)'];
const failure = 0;

const wire: Way = async (t, { secret, tls }, { database, leads, server }) => {
  const connection = await WireConnection.secure(server.port, tls);
  t.teardown(() => connection.destroy());
  const ended = new Promise((resolve) => connection.socket.once('close', resolve));
  const succeeds = async (bytes: Buffer) => {
    connection.send(bytes);
    const response = await connection.receive(60_000);
    return response.kind === 'message' && response.bytes[4] !== failure;
  };
  connection.send(handshake);
  const [password = '', user = ''] = secret?.split(':').reverse() ?? [];
  const logIn = secret ? [frame(1, Buffer.concat([text(user), text(password)]), 129)] : [];
  // Begin a transaction only on the leader, because a follower does not serve transactions over the
  // wire protocol.
  const work = leads ? [request.open(database), ...begin.map((sql) => request.execSql(sql))] : [];
  for (const bytes of [...logIn, request.leader(), ...work]) {
    if (!(await succeeds(bytes))) throw new Error('the wire protocol refuses the client');
  }
  const goesOn = () => succeeds(leads ? request.execSql('COMMIT') : request.leader());
  return { ended, writes: leads, goesOn };
};

const keptAlive: Way = async (t, { secret: token, tls }, { database, server }) => {
  const agent = new Agent({ ...tls, keepAlive: true, maxSockets: 1 });
  t.teardown(() => agent.destroy());
  const goesOn = () =>
    ask(`https://${server.address}/${database}`, { agent, token, body: 'DELETE FROM t' }).then(
      ({ status }) => status === 200,
      () => false,
    );
  if (!(await goesOn())) throw new Error('HTTP refuses the client');
  return { goesOn };
};

/**
 * Connects through a libSQL stream over HTTP. Its transaction begins on the server that `first`
 * names, and is committed through `place.server`.
 */
const stream =
  (first: 'server' | 'other'): Way =>
  async (_t, credential, place) => {
    let shown = credential;
    const send = async ({ address }: ServerProcess, body: object) => {
      const url = `https://${address}/${place.database}/v3/pipeline`;
      return JSON.parse((await ask(url, { ...shown.tls, token: shown.secret, body })).body);
    };
    const { baton } = await send(place[first], { requests: begin.map((sql) => execute(sql)) });
    if (typeof baton !== 'string') throw new Error('the client gets no baton');
    return {
      writes: true,
      renew(renewed) {
        // Only a certificate can be renewed in mid-stream. A baton (the stream's continuation
        // token) is valid for any certificate with the same name, but is bound to one access token.
        if (renewed.secret === undefined) shown = renewed;
        return renewed.secret === undefined;
      },
      goesOn: () =>
        send(place.server, { baton, requests: [execute('COMMIT')] }).then(
          ({ results }) => results?.[0].type === 'ok',
          () => false,
        ),
    };
  };

const webSocket: Way = async (t, { secret, tls }, { database, server }) => {
  const client = await HranaSocket.open(`wss://${server.address}/${database}`, tls);
  t.teardown(() => client.socket.terminate());
  await client.hello(secret);
  await client.request({ type: 'open_stream', stream_id: 1 });
  const succeeds = async (sql: string) => (await client.value(sql)) === undefined;
  for (const sql of begin) if (!(await succeeds(sql))) throw new Error(`${sql} has failed`);
  return {
    ended: client.closed,
    writes: true,
    renew: async ({ secret: renewed }) =>
      renewed !== undefined && (await client.hello(renewed)).type === 'hello_ok',
    goesOn: () => succeeds('COMMIT'),
  };
};

/**
 * Connects by subscribing to `path`. The client counts as still being served if the subscription
 * reports a row that `touch` writes.
 */
const subscription =
  (path: string, touch: (database: string) => Promise<unknown>): Way =>
  async (t, { secret, tls }, { database, server }) => {
    const headers = secret ? { authorization: `Bearer ${secret}` } : {};
    const url = `https://${server.address}/${database}/${path}`;
    const sent = secureRequest(url, { ...tls, headers, agent: false }).end();
    t.teardown(() => sent.destroy());
    const [response] = await once(sent, 'response');
    if (response.statusCode !== 200)
      throw new Error(`${path} has the status ${response.statusCode}`);
    for (const emitter of [sent, response]) emitter.on('error', () => {});
    const ended = new Promise<boolean>((resolve) => response.once('close', () => resolve(false)));
    const told = new Promise<boolean>((resolve) => {
      response.on('data', (bytes: Buffer) => bytes.includes('touched') && resolve(true));
    });
    return { ended, goesOn: () => touch(database).then(() => Promise.race([told, ended])) };
  };

/** A client that reconnects with the session ticket of an earlier connection. */
const resumed =
  (maxVersion: SecureVersion): Way =>
  async (_t, { secret, tls }, { database, server }) => {
    let session: Buffer | undefined;
    const visit = async () => {
      const socket = connect({ ...tls, session, maxVersion, host: '127.0.0.1', port: server.port });
      const login = secret ? `authorization: Bearer ${secret}\r\n` : '';
      socket.write(`POST /${database} HTTP/1.0\r\n${login}content-length: 8\r\n\r\nSELECT 1`);
      let [response, isResumed] = ['', false];
      socket.on('session', (ticket) => {
        session ??= ticket;
      });
      socket.on('data', (bytes) => {
        isResumed ||= socket.isSessionReused();
        response += bytes;
      });
      await new Promise((resolve) => socket.on('error', () => {}).once('close', resolve));
      return { isServed: response.startsWith('HTTP/1.1 200'), isResumed };
    };
    await visit();
    const second = await visit();
    if (!second.isServed || !second.isResumed) throw new Error('the session was not resumed');
    return { goesOn: async () => (await visit()).isServed };
  };

/**
 * Returns every way in which a client can connect.
 * @param touch writes the text "touched" to a database
 */
export function waysIn(touch: (database: string) => Promise<unknown>): Record<string, Way> {
  return {
    'wire protocol': wire,
    'HTTP on one connection': keptAlive,
    WebSocket: webSocket,
    'live query': subscription('live?sql=SELECT+v+FROM+seen', touch),
    'change feed': subscription('changes?initial=rows', touch),
    'resumed TLS 1.2': resumed('TLSv1.2'),
    'resumed TLS 1.3': resumed('TLSv1.3'),
    // List the HTTP streams last, so that the test opens them last, because a stream expires after
    // ten idle seconds.
    'HTTP stream': stream('server'),
    'forwarded stream': stream('other'),
  };
}

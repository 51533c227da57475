import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { DatabaseConnection } from '../../src/client/internal.ts';
import { hashPassword } from '../../src/security/access/password-hash.ts';
import { Connection } from '../../src/wire/connection.ts';
import { dialWithLogin, dialWithNode, loginIn } from '../../src/wire/socket.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { TokenSigner } from '../support/tokens.ts';
import { ask } from '../support/web-client.ts';

const password = `password: "${hashPassword('secret', { cost: 5, blockSize: 8, parallelism: 1 })}"`;

const accessFile = `
nobody: server
ops: { role: admin, ${password} }
signup: { "tenant-*": manage, "tenant-vip*": read, template: read, ${password} }
alice: { tenant-a: write, "tenant-o*": write, ${password} }
`;

export const [ops, signup, alice] = ['ops:secret', 'signup:secret', 'alice:secret'];

export const signer = new TokenSigner();

/** Returns the flags of servers without TLS that have these users and take these tokens. */
export async function siteFlags(t: Test, hasManager = true): Promise<string[]> {
  const directory = await temporaryDirectory(t);
  const path = join(directory, 'access.yaml');
  writeFileSync(path, hasManager ? accessFile : accessFile.replace(/^signup.*/m, ''));
  return ['--insecure', '--access', path, ...signer.flagsWith(join(directory, 'jwt.pub'))];
}

/** Signs a token for these databases now, with `iat` in whole seconds, as JWT libraries do. */
export function tokenFor(databases: string[], claims: object = {}, level = 'rw'): string {
  const iat = Math.floor(Date.now() / 1000);
  return signer.token({ p: { [level]: { ns: databases } }, iat, ...claims });
}

/** A client of one server. `secret` is a token or `NAME:PASSWORD`. */
export class Caller {
  readonly address: string;
  readonly secret: string | undefined;

  constructor(address: string, secret?: string) {
    this.address = address;
    this.secret = secret;
  }

  /** Returns the status and the body. */
  async http(path: string, body?: unknown, method?: string): Promise<string> {
    const options = { token: this.secret, body, ...(method && { method }) };
    const response = await ask(`http://${this.address}/${path}`, options);
    return `${response.status} ${response.body}`;
  }

  /** Returns the exit code and the output. */
  async command(...args: string[]): Promise<string> {
    const login = this.secret === undefined ? [] : ['--auth-token', this.secret];
    const { code, err, out } = await dqlited([...args, '--servers', this.address, ...login]);
    return `${code} ${out}${err}`;
  }

  /** Connects with the dqlite protocol. A follower relays the connection to the leader. */
  async connect(isRelayed = true): Promise<Connection> {
    const { address, secret } = this;
    const dial = secret === undefined ? dialWithNode : dialWithLogin(dialWithNode, loginIn(secret));
    const connection = await Connection.open(address, undefined, dial);
    if (isRelayed) await connection.ask({ kind: 'relay', format: 0n }, 'route', undefined);
    return connection;
  }

  async open(t: Test, database: string): Promise<DatabaseConnection> {
    const connection = await this.connect();
    t.teardown(() => connection.close());
    return DatabaseConnection.open(connection, database);
  }
}

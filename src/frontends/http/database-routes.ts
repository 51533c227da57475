import { isDeepStrictEqual } from 'node:util';
import { DatabaseExists, Databases, NoSuchDatabase } from '../../admin/databases.ts';
import { isUncertain, LeaderAccess } from '../../admin/leader-access.ts';
import { parseAddress } from '../../base/address.ts';
import { DqliteError, errorTable, Failure, UsageError } from '../../base/errors.ts';
import { anybody, type Identity, refusalToRead, sees } from '../../gateway/access/access.ts';
import type { Gateway } from '../../gateway/gateway.ts';
import type { Audit } from '../../observe/audit.ts';
import type { DatabaseUsage } from '../../protocol/database-usage.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import { ClientError } from '../../wire/client-error.ts';
import type { Dial } from '../../wire/socket.ts';
import { leaderWaitMs } from '../forwarding/leader-sessions.ts';
import type { Links } from '../forwarding/links.ts';
import { localSocket } from '../forwarding/local-socket.ts';
import { dialFor } from '../forwarding/remote-link.ts';
import { parseJson } from './body/json.ts';
import { shown } from './body/values.ts';
import type { Exchange } from './exchange.ts';
import { HttpError, malformed } from './http-error.ts';
import { fieldsOf } from './libsql/input.ts';
import { checkedName } from './named-database.ts';
import { failureOf } from './plain/failure.ts';
import type { Route } from './route.ts';

export interface DatabaseRoutesDependencies {
  /** The address of this server. */
  readonly address: string;
  readonly audit: Pick<Audit, 'record'>;
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly gateway: Gateway;
  readonly links: Links;
}

/**
 * The timeout for creating, copying or dropping a database, the same as in the `dqlited database`
 * command. The operation is also aborted if the client disconnects.
 */
const timeoutMs = 3_600_000;

/**
 * Creates, copies and drops databases, using the paths of libSQL's admin API. It shares its
 * implementation with `dqlited database`.
 */
export function databaseRoutes(deps: DatabaseRoutesDependencies): readonly Route[] {
  const change = (
    kind: string,
    method: Route['method'],
    path: string,
    work: (databases: Databases, name: string, copy: string) => Promise<unknown>,
  ): Route => ({
    method,
    path: `/v1/namespaces/:name${path}`,
    allowsDatabaseName: true,
    needs: 'manage',
    async handle(exchange) {
      const { names } = exchange;
      const database = checkedName(names.name ?? '');
      const copy = names.copy && checkedName(names.copy);
      await refuseOptions(exchange);
      const result = await withDatabases(exchange, deps, (databases) =>
        work(databases, database, copy ?? ''),
      );
      recordChange(exchange, deps, { kind, database, copy });
      exchange.json(result ?? {});
    },
  });
  return [
    change('create', 'POST', '/create', (databases, name) => databases.create(name)),
    change('copy', 'POST', '/fork/:copy', (databases, name, copy) => databases.copy(name, copy)),
    change('drop', 'DELETE', '', async (databases, name) => ({
      totals: await databases.drop(name),
    })),
    change('revoke', 'POST', '/revoke', (databases, name) => databases.revoke('database', name)),
    {
      method: 'POST',
      path: '/v1/holders/:holder/revoke',
      allowsDatabaseName: true,
      needs: 'admin',
      async handle(exchange) {
        const holder = checkedName(exchange.names.holder ?? '');
        await refuseOptions(exchange);
        await withDatabases(exchange, deps, (databases) => databases.revoke('holder', holder));
        exchange.json({});
      },
    },
    ...settingsRoutes(deps),
    ...usageRoutes(deps),
  ];
}

/**
 * Returns the routes that read and change a database's settings. Both respond with the complete
 * settings. Changes are audited on the leader.
 */
function settingsRoutes(deps: DatabaseRoutesDependencies): readonly Route[] {
  const place = { path: '/v1/namespaces/:name/settings', allowsDatabaseName: true } as const;
  const show = async (exchange: Exchange): Promise<void> => {
    const name = checkedName(exchange.names.name ?? '');
    exchange.json(await withDatabases(exchange, deps, (databases) => databases.settings(name)));
  };
  const change = async (exchange: Exchange): Promise<void> => {
    const name = checkedName(exchange.names.name ?? '');
    const [first, ...others] = Object.entries(await bodyOf(exchange));
    const [setting = '', value] = first ?? [];
    if (typeof value !== 'string' || others.length > 0) {
      throw malformed('send one setting, such as {"changes":"on"}');
    }
    const set = async (databases: Databases): Promise<object> => ({
      ...(await databases.set(name, setting, value)),
      warning: await databases.warningAbout(setting, value),
    });
    exchange.json(await withDatabases(exchange, deps, set));
  };
  return [
    { ...place, method: 'GET', needs: 'login', handle: show },
    { ...place, method: 'POST', needs: 'manage', handle: change },
  ];
}

/** Returns the routes that list the databases that the client may see, and describe one of them. */
function usageRoutes(deps: DatabaseRoutesDependencies): readonly Route[] {
  const place = { method: 'GET', allowsDatabaseName: true, needs: 'login' } as const;
  const list = async (exchange: Exchange): Promise<void> => {
    const { limit, ...others } = Object.fromEntries(exchange.query);
    const query = { ...others, limit: limit === undefined ? undefined : Number(limit) };
    exchange.json(await withDatabases(exchange, deps, (databases) => databases.usage(query)));
  };
  const find = async (exchange: Exchange): Promise<DatabaseUsage> => {
    const { identity, names } = exchange;
    const name = checkedName(names.name ?? '');
    const refusal = sees(identity, name) ? undefined : refusalToRead(identity, nameOfText(name));
    if (refusal !== undefined) throw failureOf(refusal);
    const page = await withDatabases(exchange, deps, (databases) => databases.usage({ name }));
    const [found] = page.databases;
    if (found === undefined)
      throw new HttpError(404, 'NOT_FOUND', `there is no database "${name}"`);
    return found;
  };
  const stats = async (exchange: Exchange): Promise<void> => exchange.json(await find(exchange));
  const usage = async (exchange: Exchange): Promise<void> => {
    const { totals } = await find(exchange);
    if (!totals) throw new HttpError(503, 'UNAVAILABLE', errorTable.noUsageMeter.message);
    exchange.json(totals);
  };
  return [
    { ...place, path: '/v1/namespaces', handle: list },
    { ...place, path: '/v1/namespaces/:name/stats', handle: stats },
    { ...place, path: '/v1/namespaces/:name/usage', handle: usage },
  ];
}

/** Records in the audit trail who changed a database. */
export function recordChange(
  { identity, sender }: Exchange,
  { audit }: DatabaseRoutesDependencies,
  change: { readonly kind: string; readonly database: string; readonly copy?: string | undefined },
): void {
  const who = { name: identity.name, proof: identity.proof, client: sender?.address };
  audit.record('database changed', { ...who, ...change });
}

/**
 * Calls `work` with a `Databases` object that acts with the client's permissions.
 * @throws HttpError
 */
export async function withDatabases<T>(
  exchange: Exchange,
  deps: DatabaseRoutesDependencies,
  work: (databases: Databases, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const ended = new AbortController();
  const timer = setTimeout(() => ended.abort(), timeoutMs).unref();
  exchange.response.once('close', () => ended.abort());
  try {
    return await work(databasesFor(exchange.identity, ended.signal, deps), ended.signal);
  } catch (error) {
    throw toHttpError(error);
  } finally {
    clearTimeout(timer);
  }
}

async function bodyOf(exchange: Exchange): Promise<ReturnType<typeof fieldsOf>> {
  const body = Buffer.from(await exchange.shortText());
  if (body.length === 0) return {};
  return fieldsOf((await parseJson(body, exchange.memory)) ?? {}, 'the body');
}

/**
 * Rejects the request if its body sets any option. libSQL's own server accepts options such as
 * `dump_url` and `jwt_key`, which dqlited does not implement. Ignoring one would report success for
 * something that didn't happen.
 */
async function refuseOptions(exchange: Exchange): Promise<void> {
  const options = await bodyOf(exchange);
  const given = Object.keys(options).find(
    (name) => options[name] !== null && options[name] !== false,
  );
  if (given !== undefined) throw malformed(`dqlited has no option ${shown(given)}: send {}`);
}

/** Returns a `Databases` object that acts on the current leader with the client's permissions. */
export function databasesFor(
  identity: Identity,
  signal: AbortSignal,
  deps: DatabaseRoutesDependencies,
): Databases {
  const { address, gateway } = deps;
  const own = parseAddress(address);
  const asServer: Dial = (endpoint, how) =>
    isDeepStrictEqual(endpoint, own)
      ? Promise.resolve(localSocket(deps.links.toLocal(anybody)))
      : deps.dial(endpoint, how);
  const dial = dialFor(identity, Object.assign(asServer, deps.dial, { administers: true }));
  const members = gateway.shared.consensus.latest.configuration.servers.map((one) => one.address);
  const servers = [...new Set([address, ...members])];
  return new Databases(new LeaderAccess(servers, dial, signal, leaderWaitMs));
}

/** Converts an error of `Databases`. Unexpected errors are returned unchanged. */
export function toHttpError(error: unknown): unknown {
  if (error instanceof DqliteError) return failureOf(error);
  if (error instanceof NoSuchDatabase) return new HttpError(404, 'NOT_FOUND', error.message);
  if (error instanceof DatabaseExists) return new HttpError(400, 'DATABASE_EXISTS', error.message);
  if (error instanceof UsageError || (error instanceof ClientError && error.code === 'misuse'))
    return malformed(error.message);
  if (error instanceof ClientError && error.wire !== undefined && !isUncertain(error)) {
    return failureOf(DqliteError.received(error.wire, error.message));
  }
  if (!(error instanceof ClientError || error instanceof Failure)) return error;
  return new HttpError(
    500,
    'OUTCOME_UNKNOWN',
    `${error.message}: check whether the change was made`,
  );
}

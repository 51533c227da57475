import { Framer } from '../../protocol/framer.ts';
import type { Role } from '../../protocol/log.ts';
import { type Request, requests } from '../../protocol/requests.ts';
import { decodeResponse } from '../../protocol/responses.ts';
import { clientRoleNumber } from '../../protocol/roles.ts';
import { Writer } from '../../protocol/words.ts';
import { memberAddress } from '../../settings/setting-kinds.ts';
import type { Link } from '../forwarding/link.ts';
import type { Links } from '../forwarding/links.ts';
import { shown } from './body/values.ts';
import type { Exchange } from './exchange.ts';
import { HttpError } from './http-error.ts';
import type { Route } from './route.ts';

const roles: readonly Role[] = ['voter', 'standby', 'spare'];
/**
 * The size limit for the leader's response to a membership change. Such responses are always small.
 */
const maxResponseBytes = 64 * 1024;

/**
 * Returns the routes for membership changes. They use the same requests and checks as
 * `dqlited cluster`.
 */
export function memberRoutes(links: Links): readonly Route[] {
  const change = (
    method: Route['method'],
    path: string,
    requestOf: (exchange: Exchange) => Request | Promise<Request>,
  ): Route => ({
    method,
    path,
    needs: 'admin',
    handle: async (exchange) => {
      await askLeader(links, exchange, await requestOf(exchange));
      exchange.json({});
    },
  });
  return [
    change('POST', '/api/members', async (exchange) => {
      const { id, address } = await fieldsOf(exchange);
      const isText = typeof address === 'string' && !address.includes('\0');
      const reading = memberAddress.read(isText ? address : '');
      if (!('value' in reading))
        throw badInput('the address must be a host and a port, like 10.0.0.4:9001');
      return { kind: 'add', id: idOf(id), address: reading.value };
    }),
    change('DELETE', '/api/members/:id', ({ names }) => ({ kind: 'remove', id: idOf(names.id) })),
    change('POST', '/api/members/:id/lead', ({ names }) => ({
      kind: 'transfer',
      id: idOf(names.id),
    })),
    change('PUT', '/api/members/:id/role', async (exchange) => {
      const { role } = await fieldsOf(exchange);
      const known = roles.find((one) => one === role);
      if (known === undefined) throw badInput(`the role must be one of ${roles.join(', ')}`);
      return {
        kind: 'assign',
        id: idOf(exchange.names.id),
        role: BigInt(clientRoleNumber(known)),
      };
    }),
  ];
}

async function fieldsOf(exchange: Exchange): Promise<Record<string, unknown>> {
  return Object(await exchange.shortJson());
}

/** @param id a string, or a JSON number with all its digits preserved */
function idOf(id: unknown): bigint {
  const text = shown(id);
  if (/^\d{1,20}$/.test(text) && BigInt(text) < 1n << 64n) return BigInt(text);
  throw badInput(`"${text}" is not the id of a server`);
}

function badInput(message: string): HttpError {
  return new HttpError(400, 'BAD_INPUT', message);
}

/**
 * Sends one request to the leader, and waits until the change is committed.
 * @throws HttpError
 */
async function askLeader(links: Links, { identity }: Exchange, request: Request): Promise<void> {
  const openLink = await links.toLeader(identity);
  const framer = new Framer(maxResponseBytes);
  let link: Link | undefined;
  try {
    const response = new Promise<void>((resolve, reject) => {
      const failed = (message: string): void => reject(new HttpError(409, 'REFUSED', message));
      const user = {
        unreadBytes: 0,
        received: (bytes: Buffer) => {
          framer.push(bytes);
          const frame = framer.next();
          if (frame === undefined) return;
          const response = decodeResponse(frame);
          if (response?.kind === 'failure') failed(response.message);
          else resolve();
        },
        ended: () =>
          failed('the connection to the leader has ended: check whether the change was made'),
      };
      const sent = async (): Promise<void> => {
        link = await openLink(user);
        const writer = new Writer();
        requests.write(writer, request);
        link.send(writer.takeBytes());
      };
      sent().catch(() => failed('the leader cannot be reached: try again'));
    });
    await response;
  } finally {
    link?.close();
  }
}

import { createPublicKey } from 'node:crypto';
import type { Audit } from '../../observe/audit.ts';
import {
  type EnrollmentRequest,
  enrollmentPath,
} from '../../security/certificates/accept-invitation.ts';
import { areValidHosts, serverName } from '../../security/certificates/holder.ts';
import {
  type Acceptance,
  InvitationRefused,
  type Invitations,
} from '../../security/certificates/invitations.ts';
import { HttpError } from './http-error.ts';
import { isEncrypted } from './origin.ts';
import type { Route } from './route.ts';

/** Issues certificates to new servers in exchange for the tokens from `dqlited cluster invite`. */
export function enrollmentRoute(invitations: Invitations, audit: Audit): Route {
  return {
    method: 'POST',
    path: enrollmentPath,
    needs: 'nothing',
    async handle(exchange) {
      const { socket } = exchange.request;
      if (!isEncrypted(socket)) {
        throw new HttpError(403, 'TLS_NEEDED', 'tokens are accepted over TLS only');
      }
      const acceptance = parseAcceptance(await exchange.shortText());
      const who = { name: serverName, proof: 'token', client: socket.remoteAddress };
      try {
        exchange.json(await invitations.accept(acceptance));
        audit.record('certificate issued', { ...who, hosts: acceptance.hosts });
      } catch (error) {
        if (!(error instanceof InvitationRefused)) throw error;
        audit.record('refused', { ...who, reason: error.message });
        throw new HttpError(403, 'TOKEN_REFUSED', error.message);
      }
    },
  };
}

/** @throws HttpError */
function parseAcceptance(body: string): Acceptance {
  try {
    const { hosts, id, publicKey, secret }: EnrollmentRequest = JSON.parse(body);
    const { asymmetricKeyDetails: key } = createPublicKey(publicKey);
    if (key?.namedCurve === 'prime256v1' && areValidHosts(hosts)) {
      const [idBytes, secretBytes] = [
        Buffer.from(id, 'base64url'),
        Buffer.from(secret, 'base64url'),
      ];
      return { publicKey, hosts, id: idBytes, secret: secretBytes };
    }
  } catch {}
  throw new HttpError(400, 'BAD_REQUEST', 'this is not a certificate request');
}

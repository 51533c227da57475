import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto';
import type { Audit } from '../../observe/audit.ts';
import type { Operations } from '../../observe/operations.ts';
import {
  type AdmissionRequest,
  admissionPath,
} from '../../security/certificates/accept-invitation.ts';
import { isHostName, serverName } from '../../security/certificates/holder.ts';
import {
  type Acceptance,
  InvitationRefused,
  type InvitationRequest,
  type Invitations,
} from '../../security/certificates/invitations.ts';
import { HttpError } from './http-error.ts';
import { isEncrypted } from './origin.ts';
import type { Route } from './route.ts';

/** The maximum number of hosts in a server certificate. */
const maxHosts = 20;

/** Issues the tokens of `dqlited cluster invite --servers`. */
export function invitationRoute(operations: Operations): Route {
  return {
    method: 'POST',
    path: '/api/invitations',
    needs: 'admin',
    async handle(exchange) {
      const request = parseInvitation(await exchange.shortText());
      const made = await operations.invite(request, exchange.identity.name);
      if ('refused' in made) throw new HttpError(409, 'REFUSED', made.refused);
      exchange.json({
        // Behind a load balancer, the client cannot know which server holds the invitation.
        address: (await operations.status()).address,
        id: made.id.toString('base64url'),
        secret: made.secret.toString('base64url'),
      });
    },
  };
}

/** @throws HttpError */
function parseInvitation(body: string): InvitationRequest {
  try {
    const { authority, hosts }: InvitationRequest = JSON.parse(body);
    const { certificate, key } = authority;
    const isPair = new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
    const areHosts = hosts === undefined || (hosts.length <= maxHosts && hosts.every(isHostName));
    if (isPair && areHosts) return { authority: { certificate, key }, hosts };
  } catch {}
  throw new HttpError(
    400,
    'BAD_REQUEST',
    "an invitation needs a CA's certificate and key, and valid host names",
  );
}

/** Issues certificates to new servers in exchange for the tokens from `dqlited cluster invite`. */
export function admissionRoute(invitations: Invitations, audit: Audit): Route {
  return {
    method: 'POST',
    path: admissionPath,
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
    const { hosts, id, publicKey, secret }: AdmissionRequest = JSON.parse(body);
    const { asymmetricKeyDetails: key } = createPublicKey(publicKey);
    if (key?.namedCurve === 'prime256v1' && hosts.length <= maxHosts && hosts.every(isHostName)) {
      const [idBytes, secretBytes] = [
        Buffer.from(id, 'base64url'),
        Buffer.from(secret, 'base64url'),
      ];
      return { publicKey, hosts, id: idBytes, secret: secretBytes };
    }
  } catch {}
  throw new HttpError(400, 'BAD_REQUEST', 'this is not a certificate request');
}

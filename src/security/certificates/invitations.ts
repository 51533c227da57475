import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Credentials } from './authority.ts';
import { serverOn } from './holder.ts';

/** A request to invite a new server. */
export interface InvitationRequest {
  /**
   * The certificate and key of the CA that will sign the new server's certificate. This server
   * forgets them when the invitation is used or expires.
   */
  readonly authority: Credentials;
  /** The only hosts that the new server may claim. If undefined, it may claim any. */
  readonly hosts: readonly string[] | undefined;
}

/**
 * The parts of a join token that this server generates, or its reason for refusing to issue one.
 */
export type InvitationMade =
  { readonly id: Buffer; readonly secret: Buffer } | { readonly refused: string };

/** The request with which a new server redeems its token for a certificate. */
export interface Acceptance {
  readonly id: Buffer;
  readonly secret: Buffer;
  /** The new server's public key, in PEM format. */
  readonly publicKey: string;
  readonly hosts: readonly string[];
}

/** The response to a new server: the PEM contents of its tls.crt and ca.crt. */
export interface Enrollment {
  readonly certificate: string;
  readonly authority: string;
}

/** Thrown when a token is rejected. The message is meant for the operator of the new server. */
export class InvitationRefused extends Error {
  constructor(reason: string) {
    super(`the token ${reason}; make a new one with \`dqlited cluster invite\``);
  }
}

interface Invitation {
  readonly secretHash: Buffer;
  wrongSecrets: number;
  state: State;
  timer: Timer;
}

type State =
  | { readonly kind: 'open'; readonly request: InvitationRequest }
  | { readonly kind: 'used'; readonly publicKey: string; readonly enrollment: Promise<Enrollment> }
  | { readonly kind: 'ended'; readonly reason: string };

/** How long a token is valid. */
const invitationMs = 3_600_000;
/**
 * How long an expired invitation is kept, so that the server can still explain why it rejects the
 * token.
 */
const rememberedMs = 24 * 3_600_000;
const maxInvitations = 1000;
const maxWrongSecrets = 5;

/**
 * Tracks the invitations that this server has issued. They exist only in its memory: a restart
 * invalidates them, and no other server accepts their tokens. This guarantees that a token cannot
 * be used twice.
 */
export class Invitations {
  readonly #clock: Clock;
  readonly #invitations = new Map<string, Invitation>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Issues an invitation, unless too many are already being tracked. */
  invite(request: InvitationRequest): InvitationMade {
    if (this.#invitations.size >= maxInvitations) {
      return {
        refused: `this server has made ${maxInvitations} tokens today: use another server`,
      };
    }
    const [id, secret] = [randomBytes(8), randomBytes(16)];
    const key = id.toString('hex');
    const forget = (): void => void this.#invitations.delete(key);
    const expire = (): void => {
      if (invitation.state.kind === 'open') {
        invitation.state = { kind: 'ended', reason: 'has expired: it was valid for an hour' };
      }
      invitation.timer = this.#clock.after(rememberedMs, forget);
    };
    const invitation: Invitation = {
      secretHash: hashOf(secret),
      wrongSecrets: 0,
      state: { kind: 'open', request },
      timer: this.#clock.after(invitationMs, expire),
    };
    this.#invitations.set(key, invitation);
    return { id, secret };
  }

  /**
   * Signs the certificate of a new server. The call is idempotent for the same public key, so the
   * server can retry if the first response was lost.
   * @throws InvitationRefused
   */
  async accept({ id, secret, publicKey, hosts }: Acceptance): Promise<Enrollment> {
    const invitation = this.#invitations.get(id.toString('hex'));
    if (invitation === undefined) {
      const reason = 'is unknown here: the server was restarted since, or the token is old';
      throw new InvitationRefused(reason);
    }
    if (!timingSafeEqual(hashOf(secret), invitation.secretHash)) {
      invitation.wrongSecrets += 1;
      if (invitation.wrongSecrets === maxWrongSecrets && invitation.state.kind === 'open') {
        invitation.state = { kind: 'ended', reason: 'was revoked after too many wrong guesses' };
      }
      throw new InvitationRefused('has a wrong secret');
    }
    const { state } = invitation;
    if (state.kind === 'ended') throw new InvitationRefused(state.reason);
    if (state.kind === 'used') {
      if (state.publicKey === publicKey) return state.enrollment;
      throw new InvitationRefused('has already been used, and is valid only once');
    }
    const { authority, hosts: allowed } = state.request;
    if (allowed !== undefined && !hosts.every((host) => allowed.includes(host))) {
      const reason = `is for ${allowed.join(', ')}, not for ${hosts.join(', ')}`;
      throw new InvitationRefused(reason);
    }
    const enrollment = admit(authority, allowed ?? hosts, publicKey);
    invitation.state = { kind: 'used', publicKey, enrollment };
    return enrollment;
  }

  /** Invalidates all invitations. */
  close(): void {
    for (const { timer } of this.#invitations.values()) timer.cancel();
    this.#invitations.clear();
  }
}

async function admit(
  authority: Credentials,
  hosts: readonly string[],
  publicKey: string,
): Promise<Enrollment> {
  // Loaded on demand to save memory.
  const { signCertificate } = await import('./authority.ts');
  const certificate = await signCertificate(authority, serverOn(hosts), publicKey);
  return { certificate, authority: authority.certificate };
}

function hashOf(secret: Buffer): Buffer {
  return createHash('sha256').update(secret).digest();
}

import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Credentials } from './authority.ts';
import { serverOn } from './holder.ts';

/** What somebody needs who wants to invite a server. */
export interface InvitationRequest {
  /** Signs the certificate of the new server. It is forgotten when the invitation ends. */
  readonly authority: Credentials;
  /** The new server may have only these names. Undefined: any. */
  readonly hosts: readonly string[] | undefined;
}

/** The parts of a token that only this server knows, or why it makes none. */
export type InvitationMade =
  { readonly id: Buffer; readonly secret: Buffer } | { readonly refused: string };

/** What a new server sends to get its certificate. */
export interface Acceptance {
  readonly id: Buffer;
  readonly secret: Buffer;
  /** As PEM. */
  readonly publicKey: string;
  readonly hosts: readonly string[];
}

/** What a new server gets: PEM texts for its files tls.crt and ca.crt. */
export interface Admission {
  readonly certificate: string;
  readonly authority: string;
}

/** A token was refused. The message is for the operator of the new server. */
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
  | { readonly kind: 'used'; readonly publicKey: string; readonly admission: Promise<Admission> }
  | { readonly kind: 'ended'; readonly reason: string };

/** How long a token is good. */
const INVITATION_MS = 3_600_000;
/** After that, the server can still say why it refuses the token, for this time. */
const REMEMBERED_MS = 24 * 3_600_000;
const MAX_INVITATIONS = 1000;
const MAX_WRONG_SECRETS = 5;

/**
 * The invitations that this server has made. They are in its memory only: a restart ends them, and no other server accepts
 * their tokens. So no token can be used twice.
 */
export class Invitations {
  readonly #clock: Clock;
  readonly #invitations = new Map<string, Invitation>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Makes an invitation. */
  invite(request: InvitationRequest): InvitationMade {
    if (this.#invitations.size >= MAX_INVITATIONS) {
      return {
        refused: `this server has made ${MAX_INVITATIONS} tokens today: use another server`,
      };
    }
    const [id, secret] = [randomBytes(8), randomBytes(16)];
    const key = id.toString('hex');
    const forget = (): void => void this.#invitations.delete(key);
    const expire = (): void => {
      if (invitation.state.kind === 'open') {
        invitation.state = { kind: 'ended', reason: 'has expired: it was good for an hour' };
      }
      invitation.timer = this.#clock.after(REMEMBERED_MS, forget);
    };
    const invitation: Invitation = {
      secretHash: hashOf(secret),
      wrongSecrets: 0,
      state: { kind: 'open', request },
      timer: this.#clock.after(INVITATION_MS, expire),
    };
    this.#invitations.set(key, invitation);
    return { id, secret };
  }

  /**
   * Signs the certificate of a new server. The same server may ask again with the same key, because the first answer may have
   * been lost.
   * @throws InvitationRefused
   */
  async accept({ id, secret, publicKey, hosts }: Acceptance): Promise<Admission> {
    const invitation = this.#invitations.get(id.toString('hex'));
    if (invitation === undefined) {
      const reason = 'is unknown here: the server was restarted since, or the token is old';
      throw new InvitationRefused(reason);
    }
    if (!timingSafeEqual(hashOf(secret), invitation.secretHash)) {
      invitation.wrongSecrets += 1;
      if (invitation.wrongSecrets === MAX_WRONG_SECRETS && invitation.state.kind === 'open') {
        invitation.state = { kind: 'ended', reason: 'was ended, because somebody guessed at it' };
      }
      throw new InvitationRefused('has a wrong secret');
    }
    const { state } = invitation;
    if (state.kind === 'ended') throw new InvitationRefused(state.reason);
    if (state.kind === 'used') {
      if (state.publicKey === publicKey) return state.admission;
      throw new InvitationRefused('was used already, and is good once');
    }
    const { authority, hosts: allowed } = state.request;
    if (allowed !== undefined && !hosts.every((host) => allowed.includes(host))) {
      const reason = `is for ${allowed.join(', ')}, not for ${hosts.join(', ')}`;
      throw new InvitationRefused(reason);
    }
    const admission = admit(authority, allowed ?? hosts, publicKey);
    invitation.state = { kind: 'used', publicKey, admission };
    return admission;
  }

  /** Ends all invitations. */
  close(): void {
    for (const { timer } of this.#invitations.values()) timer.cancel();
    this.#invitations.clear();
  }
}

async function admit(
  authority: Credentials,
  hosts: readonly string[],
  publicKey: string,
): Promise<Admission> {
  // Loaded only when it is needed, because it takes memory.
  const { signCertificate } = await import('./authority.ts');
  const certificate = await signCertificate(authority, serverOn(hosts), publicKey);
  return { certificate, authority: authority.certificate };
}

function hashOf(secret: Buffer): Buffer {
  return createHash('sha256').update(secret).digest();
}

import { anybody, type Rights } from '../../gateway/access/access.ts';

/** The settings that say whether members need certificates. */
export interface MemberSettings {
  readonly tlsDir?: string | undefined;
  readonly tlsCert?: string | undefined;
  readonly tls?: 'required' | 'optional';
  readonly insecure?: boolean;
}

/** Narrows the permissions that the user `name` would otherwise have. */
export type MemberPolicy = (name: string, rights: Rights) => Rights;

/**
 * Returns the policy of a server that requires logins. A member receives all data, and its only
 * credential is a certificate, so only --insecure admits a member without one. Under --tls optional,
 * the members that have no certificate yet keep working, but no further one can add itself.
 */
export function memberPolicy(settings: MemberSettings): MemberPolicy {
  const hasTls = (settings.tlsDir ?? settings.tlsCert) !== undefined;
  const isMigrating = settings.tls === 'optional';
  return (name, rights) => {
    if (settings.insecure === true) return rights;
    if (name !== anybody.name) return hasTls ? rights : { ...rights, addsNoMembers: true };
    const speaksRaft = rights.speaksRaft && isMigrating;
    return { ...rights, speaksRaft, addsNoMembers: !hasTls || isMigrating };
  };
}

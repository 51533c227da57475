import type { DatabaseRight, Identity, Rights } from '../../src/gateway/access/access.ts';
import type { Revocations } from '../../src/gateway/access/grant.ts';

/** The revocations of a cluster that has none. */
export const noRevocations: Revocations = { revocations: new Map(), validFrom: () => undefined };

/**
 * The permissions that a test grants to a client. The test may change them while the client is
 * connected.
 */
export type GivenRights = Partial<
  Pick<Rights, 'known' | 'changesCluster' | 'speaksRaft' | 'commitsPages'>
> & {
  readonly databases?: Readonly<Record<string, DatabaseRight>>;
};

/** An identity whose permissions the test sets directly. */
export class GivenIdentity implements Identity {
  readonly name: string;
  readonly proof = 'certificate';
  rights: Rights;

  constructor(name: string, given: GivenRights) {
    this.name = name;
    this.rights = rightsOf(given);
  }

  become(given: GivenRights): void {
    this.rights = rightsOf(given);
  }
}

function rightsOf({ databases = {}, ...given }: GivenRights): Rights {
  return {
    known: true,
    changesCluster: false,
    speaksRaft: false,
    ...given,
    rightTo: (database) => databases[database],
  };
}

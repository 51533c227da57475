/** Only this many characters of a request's id count. */
export const maxSnapshotIdLength = 64;

/** An operator's request for a snapshot in the archive. It is repeated until it is done. */
export interface SnapshotRequest {
  /** Chosen by the client, and the same in every repetition. */
  readonly id: string;
  /** Accepts that the archive is new, so that the servers stop warning about an earlier one. */
  readonly acknowledges: boolean;
  /** Set by a server that passes the request on to the archive's writer. */
  readonly isForwarded?: boolean;
  /** Asks only whether the server's own storage has the snapshot that `id` names. */
  readonly isLookUp?: boolean;
}

/** The response to a `SnapshotRequest`, which is sent as JSON. */
export type SnapshotProgress = {
  readonly state: 'waiting' | 'uploading' | 'done' | 'refused';
  /** The uncompressed size of what has been uploaded, and of the whole snapshot. */
  readonly doneBytes?: number;
  readonly totalBytes?: number;
  /** What is holding up the request, why it was refused, or what remains wrong once it is done. */
  readonly problem?: string | undefined;
  /** Whether the snapshot went to a substitute for a vanished archive. */
  readonly isMisplaced?: boolean;
  /** The uploaded snapshot, as `TIMELINE/ID`. */
  readonly snapshot?: string | undefined;
  /** The answer to a look-up. */
  readonly sighting?: Sighting;
};

/** The `format` of a request with `isLookUp`. */
export const lookUpFormat = 1n;

/** The result of a look-up. A member without an archive has no view of the matter. */
export type Sighting = 'found' | 'missing' | 'no archive' | 'unknown';

/** Stands in for a key's fingerprint where an archive is not encrypted. */
export const noKey = 'none';
/** Stands in for the fingerprint of a key that is not at hand. */
export const unknownKey = 'unknown';

/** Says how an archive is encrypted, given a key's fingerprint, `noKey` or `unknownKey`. */
export function encryptionText(key: string): string {
  if (key === noKey) return 'not encrypted';
  return `encrypted with ${key === unknownKey ? 'an unknown key' : `key ${key}`}`;
}

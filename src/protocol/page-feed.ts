// The lines of `GET /db/NAME/pages`, from which `dqlited follow` builds its file. See
// docs/reference/changes.md.

/** The size of a revision, which travels as hexadecimal digits. */
export const revisionBytes = 16;

/** How often an idle server confirms that it is current. */
export const pageFeedHeartbeatMs = 500;

/** Some of the pages of one update. */
export interface PagesLine {
  readonly numbers: readonly number[];
  /** The contents of the pages, in base64. */
  readonly pages: string;
  /** The size of the database, if the update consists of all its pages. */
  readonly outOf?: number | undefined;
}

/** Ends an update. The pages since the previous such line lead to this version of the database. */
export interface VersionLine {
  /** Names the version for the parameter `after`, on any server. */
  readonly revision: string;
  /** The version reflects the log up to this index. */
  readonly index: number;
  readonly pageCount: number;
  /** The version has every write that was acknowledged before this time, in ms since the epoch. */
  readonly currentAt: number;
  /** False if the schema is certainly that of the previous version. */
  readonly mayChangeSchema: boolean;
  /** False once the database has been dropped. The version is then an empty database. */
  readonly exists: boolean;
}

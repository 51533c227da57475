/** A database whose pages lie in a file. */
export interface FiledDatabase {
  /** One character for each byte. */
  readonly name: string;
  readonly pageCount: number;
  /** For each page its block, and the checksum of its content. Block 0: the page was never written. */
  readonly places: Uint32Array;
}

/** Where the pages of a snapshot are: a server can read them when it needs them, and not all at its start. */
export interface HeldFile {
  readonly path: string;
  readonly databases: readonly FiledDatabase[];
  /** Nobody reads these pages any more. Until then they stay in the file. */
  release(): void;
}

/** Where the pages of a newer checkpoint are, which is in the file, too. */
export interface FiledChanges {
  readonly path: string;
  /** For each page that has moved three numbers: its own, that of its block, and the checksum of its content. */
  readonly databases: readonly { readonly name: string; readonly pages: Uint32Array }[];
  /** Blocks of the checkpoint before that this one does not need. */
  readonly replaced: Uint32Array;
  /** Nobody reads these pages any more. Until then they stay in the file. */
  release(): void;
}

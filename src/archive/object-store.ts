/** An object that was read, with a tag that changes with its content. */
export interface StoredObject {
  readonly bytes: Buffer;
  readonly tag: string;
}

/**
 * Where an archive lies: a directory, or a bucket. It holds objects by name. Names have folders, separated by `/`. An object is there
 * as a whole or not at all.
 */
export interface ObjectStore {
  /** The store has refused the condition of a `replace`, which compares first and writes then. */
  readonly lacksConditions?: boolean;
  /** The names in `folder` that come after the name `after`, in the order of their characters. Names of folders end with `/`. */
  list(folder: string, after?: string): AsyncIterable<string>;
  /** Undefined: there is no such object. */
  get(name: string): Promise<StoredObject | undefined>;
  /** Stores an object, also over an older one. It survives a power cut when this resolves. */
  put(name: string, bytes: Buffer): Promise<void>;
  /**
   * The same, if the object still has the tag `expected`. Undefined stands for an object that does not exist. Returns the new tag;
   * undefined when somebody else has changed the object.
   */
  replace(name: string, bytes: Buffer, expected: string | undefined): Promise<string | undefined>;
  /** Removes an object, if it exists. */
  remove(name: string): Promise<void>;
}

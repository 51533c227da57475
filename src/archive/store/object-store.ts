/** An object's contents, with a tag that changes whenever the contents do. */
export interface StoredObject {
  readonly bytes: Buffer;
  readonly tag: string;
}

/**
 * The storage backend of an archive: a directory or a bucket. Object names are paths separated by
 * `/`. Writes are atomic, so a partial object is never visible.
 */
export interface ObjectStore {
  /**
   * Set if the store has rejected conditional writes, so that `replace` falls back to a non-atomic
   * compare and write.
   */
  readonly lacksConditions?: boolean;
  /** Set once the store has shown that it keeps replaced and removed objects as old versions. */
  readonly keepsVersions?: boolean;
  /** Set if requests cost nothing. */
  readonly isFree?: boolean;
  /**
   * Lists, in lexicographic order, the names in the directory `directory` that sort after the name
   * `after`. Names of subdirectories end with `/`.
   */
  list(directory: string, after?: string): AsyncIterable<string>;
  /** Returns the total size of the objects in a directory and its subdirectories. */
  sizeOf(directory: string): Promise<number>;
  /** Reads an object. Resolves to undefined if it does not exist. */
  get(name: string): Promise<StoredObject | undefined>;
  /** Creates or overwrites an object. The write is durable once this resolves. */
  put(name: string, bytes: Buffer): Promise<void>;
  /**
   * Like `put`, but writes only if the object's tag is still `expected`. If `expected` is
   * undefined, the object must not exist yet. Returns the new tag, or undefined if another writer
   * has changed the object.
   */
  replace(name: string, bytes: Buffer, expected: string | undefined): Promise<string | undefined>;
  /** Removes an object, if it exists. */
  remove(name: string): Promise<void>;
  /** Removes what unfinished writes from before a time have left below a directory. */
  removeUnfinished?(directory: string, beforeMs: number): Promise<void>;
}

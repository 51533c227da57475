/** A node of the linked list in which a key holds its values, one for each `AttachedMap`. */
export interface Attachment {
  readonly map: object;
  value: unknown;
  readonly next: Attachment | undefined;
}

/**
 * Like a `WeakMap`, but each value is stored on its key, and lives as long as that. Use it where
 * every database may have an entry: V8 processes weak maps while the thread stands still, which takes
 * seconds with a million entries.
 */
export class AttachedMap<Key extends { attachments: Attachment | undefined }, Value> {
  get(key: Key): Value | undefined {
    return this.#find(key)?.value as Value | undefined;
  }

  set(key: Key, value: Value): void {
    const found = this.#find(key);
    if (found === undefined) key.attachments = { map: this, value, next: key.attachments };
    else found.value = value;
  }

  #find({ attachments }: Key): Attachment | undefined {
    let one = attachments;
    while (one !== undefined && one.map !== this) one = one.next;
    return one;
  }
}

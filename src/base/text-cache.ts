import { LRUCache } from 'lru-cache';

/** The approximate memory of an entry apart from its key, if its value is small. */
const overheadBytes = 200;

export type TextCache<Value extends {}> = LRUCache<string, Value>;

/**
 * Creates an LRU cache of facts about strings such as SQL, which is bounded by memory rather than by
 * the number or the length of the strings.
 * @param bytesOf the memory of a value, unless it is small
 */
export function textCache<Value extends {}>(
  maxBytes: number,
  bytesOf: (value: Value) => number = () => 0,
): TextCache<Value> {
  return new LRUCache<string, Value>({
    maxSize: Math.max(1, Math.floor(maxBytes)),
    // One huge string must not evict all the others.
    maxEntrySize: Math.max(1, Math.floor(maxBytes / 4)),
    sizeCalculation: (value, text) => text.length + bytesOf(value) + overheadBytes,
  });
}

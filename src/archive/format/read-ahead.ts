/**
 * Calls `read` for each item, and yields each item with its result, in order. Up to `count` reads
 * are in flight at once, to hide their latency.
 */
export async function* readAhead<Item, Result>(
  items: AsyncIterable<Item> | Iterable<Item>,
  count: number,
  read: (item: Item) => Promise<Result>,
): AsyncGenerator<readonly [Item, Result]> {
  const waiting: { readonly item: Item; readonly result: Promise<Result> }[] = [];
  for await (const item of items) {
    const result = read(item);
    // Avoid an unhandled rejection. The error is thrown when this result is awaited.
    result.catch(() => {});
    waiting.push({ item, result });
    if (waiting.length < count) continue;
    const first = waiting.shift();
    if (first !== undefined) yield [first.item, await first.result];
  }
  for (const { item, result } of waiting) yield [item, await result];
}

const itemsPerStep = 2048;

/**
 * Selects and sorts many items a step at a time, so that the caller can let other work run between
 * the steps. The sort is stable.
 * @param select returns what to sort in place of an item, or undefined to leave the item out
 * @param count how many of the first results are wanted
 */
export function* sortInSteps<Item, Selected>(
  items: readonly Item[],
  select: (item: Item) => Selected | undefined,
  compare: (one: Selected, other: Selected) => number,
  count = Number.POSITIVE_INFINITY,
): Generator<undefined, Selected[]> {
  // Each run is less than half as long as the one before, so an item is merged only a few times.
  const runs: Selected[][] = [];
  const merged = (first: Selected[], second: Selected[]): Selected[] =>
    // The built-in sort merges sorted runs in linear time.
    first.concat(second).sort(compare).slice(0, count);
  for (let at = 0; at < items.length; at += itemsPerStep) {
    if (at > 0) yield;
    const selected = items.slice(at, at + itemsPerStep).map((item) => select(item));
    const present = selected.filter((one) => one !== undefined);
    let run = merged([], present);
    const isLast = at + itemsPerStep >= items.length;
    while (runs.length > 0 && (isLast || (runs.at(-1)?.length ?? 0) <= 2 * run.length)) {
      yield;
      run = merged(runs.pop() ?? [], run);
    }
    runs.push(run);
  }
  return runs[0] ?? [];
}

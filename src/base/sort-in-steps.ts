const itemsPerStep = 2048;

/**
 * Selects and sorts many items a step at a time, so that the caller can let other work run between
 * the steps. The sort is stable.
 * @param select returns what to sort in place of an item, or undefined to leave the item out
 * @param count how many of the first results are wanted
 */
export function* sortInSteps<Item, Selected>(
  items: Iterable<Item>,
  select: (item: Item) => Selected | undefined,
  compare: (one: Selected, other: Selected) => number,
  count = Number.POSITIVE_INFINITY,
): Generator<undefined, Selected[]> {
  // Each run is less than half as long as the one before, so an item is merged only a few times.
  const runs: Selected[][] = [];
  const merged = (first: Selected[], second: Selected[]): Selected[] =>
    // The built-in sort merges sorted runs in linear time.
    first.concat(second).sort(compare).slice(0, count);
  const rest = items[Symbol.iterator]();
  for (let next = rest.next(); next.done !== true; ) {
    if (runs.length > 0) yield;
    const present: Selected[] = [];
    for (let taken = 0; taken < itemsPerStep && next.done !== true; taken++, next = rest.next()) {
      const selected = select(next.value);
      if (selected !== undefined) present.push(selected);
    }
    let run = merged([], present);
    const isLast = next.done === true;
    while (runs.length > 0 && (isLast || (runs.at(-1)?.length ?? 0) <= 2 * run.length)) {
      yield;
      run = merged(runs.pop() ?? [], run);
    }
    runs.push(run);
  }
  return runs[0] ?? [];
}

/** What a server has said about its cluster, compared with the cluster that the client knows. */
export interface Answer {
  /** `recovered` means that `dqlited recover` has made it from the known cluster. */
  readonly cluster: 'known' | 'recovered' | 'unrelated';
  readonly hasLeader: boolean;
}

/**
 * Returns the answer whose cluster the client must move to, or undefined if it keeps its cluster. A
 * server that has not responded appears as undefined.
 *
 * The client's own cluster, recovered or not, comes before an unrelated one. The known cluster comes
 * before its recovery, but only while it has a leader.
 *
 * @param given the answers from the addresses that the user gave
 * @param members the answers from the known cluster's addresses
 */
export function chooseCluster<A extends Answer>(
  given: readonly (A | undefined)[],
  members: readonly (A | undefined)[],
): A | undefined {
  const answers = isDecisive(given) ? given : [...given, ...members];
  if (answers.some(leadsKnown)) return undefined;
  const related = answers.filter((answer) => answer && answer.cluster !== 'unrelated');
  return (related.length > 0 ? related : given).find((answer) => answer?.hasLeader);
}

/**
 * Returns whether the given servers settle the choice without the members: either one of them has a
 * leader in the known cluster, or all have left that cluster, and one has a leader elsewhere.
 */
export function isDecisive(given: readonly (Answer | undefined)[]): boolean {
  const haveLeft = given.every((answer) => answer && answer.cluster !== 'known');
  return given.some(haveLeft ? (answer) => answer?.hasLeader : leadsKnown);
}

function leadsKnown(answer: Answer | undefined): boolean {
  return answer?.cluster === 'known' && answer.hasLeader;
}

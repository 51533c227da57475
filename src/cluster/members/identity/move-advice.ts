import { shellWord } from '../../../base/shell-word.ts';

/**
 * Describes both ways in which a data directory can run at a new address.
 * @param more any further flags that a move needs
 */
export function moveAdvice(
  directory: string,
  id: bigint | undefined,
  address: string,
  more = '',
): string {
  const member = `${id ?? 'ID'}=${address}`;
  return `If the server has moved with all its data, and has stopped for good at its old address, start it with --confirm-move ${address}${more}. If this is a copy, for example for staging, first make it a separate cluster: \`dqlited recover ${shellWord(directory)} --new-archive --member ${member}\``;
}

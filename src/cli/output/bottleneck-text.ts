import { escaped } from '../../base/terminal-text.ts';
import { type Bottleneck, commandOf } from '../../observe/bottlenecks.ts';

/**
 * Renders advice on a bottleneck, with each command on a line of its own.
 * @param options the options with which the commands reach the cluster
 */
export function bottleneckText(bottleneck: Bottleneck, options: readonly string[]): string {
  const { address, cause, database, name, next, remedies } = bottleneck;
  const lines = [
    `ADVICE ${name} ${database === undefined ? `on ${address}` : `in ${database}`}: ${cause}`,
    `next: ${next}${remedies.length > 0 ? ':' : ''}`,
    ...remedies.flatMap((remedy) => [
      `  ${commandOf(remedy, options)}`,
      `      effect: ${remedy.effect}`,
      `      cost: ${remedy.cost}`,
    ]),
  ];
  return lines.map((line) => `${escaped(line)}\n`).join('');
}

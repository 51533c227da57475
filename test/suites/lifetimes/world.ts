import { type Random, seededRandom } from '../../../src/base/random.ts';
import type { Node } from '../../support/test-cluster.ts';
import { type Leak, type Lifetime, Model } from './model.ts';
import { admin, type HttpRequest, type Site } from './site.ts';

/** One run: its servers, its model, its choices, and what it has found. */
export class World {
  readonly site: Site;
  readonly model = new Model();
  readonly random: Random;
  readonly steps: string[] = [];
  /** For each kind of finding, the first example from each place. */
  readonly findings: Record<string, Record<string, string>> = {};
  readonly #turns = new Map<string, number>();

  constructor(site: Site, seed: number) {
    this.site = site;
    this.random = seededRandom(seed);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.random.int(0, choices.length - 1)];
  }

  /** Takes the choices in turn from a random start, so that a short run has each of them. */
  next<T>(topic: string, choices: readonly T[]): T {
    const turn = this.#turns.get(topic) ?? this.random.int(0, choices.length - 1);
    this.#turns.set(topic, turn + 1);
    return choices[turn % choices.length];
  }

  anyNode(): Node {
    return this.pick(this.site.cluster.nodes);
  }

  /** Sends a request of the administrator that must succeed. */
  async must(request: HttpRequest, node = this.anyNode()): Promise<string> {
    const { isOk, text } = await this.site.http(node, admin, request);
    if (!isOk) throw new Error(`${request.path}: ${text}`);
    return text;
  }

  sql({ name }: Lifetime, body: string | object, node?: Node): Promise<string> {
    return this.must({ path: `/${name}`, body }, node);
  }

  /** Records a finding and continues, so that one run shows every kind of leak. */
  find(kind: string, place: string, detail: string): void {
    this.findings[kind] ??= {};
    this.findings[kind][place] ??= `after step ${this.steps.length}: ${detail}`;
  }

  findLeaks(leaks: readonly Leak[], place: string, detail: string): void {
    for (const { kind, marker } of leaks) this.find(kind, place, `${marker} ${detail}`);
  }
}

import { type MarkerKind, newMarker, partsOf } from './markers.ts';

export const names = ['alpha', 'beta', 'gamma'];

/** What a copy, a rename or a restore passes on. */
export interface Content {
  /** The marked names of the third table, and of the column of values in the view `contents`. */
  readonly table: string;
  readonly column: string;
  /** The two tables that every database has, in the order of their creation. */
  readonly common: readonly string[];
  readonly autoVacuum: number;
  /** The table of each batch of rows, by the batch's marker. */
  readonly rows: Map<string, string>;
}

/** A database from its creation until it is dropped or renamed. */
export class Lifetime {
  readonly id: number;
  readonly name: string;
  readonly predecessor: Lifetime | undefined;
  /** Every marker that this database has made or rightly received. */
  readonly markers = new Set<string>();
  content!: Content;
  token = '';
  isEnded = false;
  /** True once `backup erase` has said that nothing is left of it. */
  isErased = false;

  constructor(id: number, name: string, predecessor: Lifetime | undefined) {
    this.id = id;
    this.name = name;
    this.predecessor = predecessor;
  }

  mark(kind: MarkerKind): string {
    const marker = newMarker(this.id, kind);
    this.markers.add(marker);
    return marker;
  }

  /** Replaces the content with a copy of `content`. */
  receive(content: Content): void {
    this.content = structuredClone(content);
    for (const marker of [content.table, content.column, ...content.rows.keys()]) {
      this.markers.add(marker);
    }
  }

  toString(): string {
    return `${this.name}#${this.id}`;
  }
}

/** What an answer may hold besides the live values of the databases that its asker may read. */
export type Allowance = 'deleted rows' | 'names of ended databases' | 'everything of this name';

/** A marker in an answer that must not have it. */
export interface Leak {
  readonly kind: string;
  readonly marker: string;
}

/** Knows every lifetime so far, and judges answers by them. */
export class Model {
  readonly lifetimes: Lifetime[] = [];
  /** The markers of statements that outlast their databases. An administrator must see those. */
  readonly running = new Set<string>();

  get current(): Lifetime[] {
    return this.lifetimes.filter(({ isEnded }) => !isEnded);
  }

  get vacantNames(): string[] {
    return names.filter((name) => !this.current.some((one) => one.name === name));
  }

  begin(name: string): Lifetime {
    const predecessor = this.lifetimes.findLast((one) => one.name === name);
    const lifetime = new Lifetime(this.lifetimes.length, name, predecessor);
    this.lifetimes.push(lifetime);
    return lifetime;
  }

  /** Lists the markers of an answer that are not for someone who may read `readable`. */
  leaksIn(markers: Set<string>, readable: Lifetime[], allowance?: Allowance): Leak[] {
    return [...markers].flatMap((marker) => {
      const kind = this.#kindOfLeak(marker, readable, allowance);
      return kind === undefined ? [] : [{ kind, marker }];
    });
  }

  #kindOfLeak(marker: string, readable: Lifetime[], allowance?: Allowance): string | undefined {
    const { kind } = partsOf(marker);
    const holders = this.lifetimes.filter(({ markers }) => markers.has(marker));
    const own = holders.filter((one) => readable.includes(one));
    if (own.length > 0) {
      const isDeleted = kind === 'row' && !own.some(({ content }) => content.rows.has(marker));
      const isAllowed = allowance === 'deleted rows' || allowance === 'everything of this name';
      return isDeleted && !isAllowed ? 'a deleted row' : undefined;
    }
    if (readable.length === 0) return "a predecessor's token opens something";
    if (allowance === 'names of ended databases' && kind === 'name') return undefined;
    if (!holders.some(({ name }) => readable.some((one) => one.name === name))) {
      return `another database's ${kind}`;
    }
    return allowance === 'everything of this name' ? undefined : `a predecessor's ${kind}`;
  }
}

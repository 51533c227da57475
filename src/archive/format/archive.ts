import type { ObjectStore } from '../store/object-store.ts';
import type { ArchivedLifetime } from './erasure.ts';
import { Keyring } from './keyring.ts';
import { firstTimeline, numberOf, parseTimelineName, type TimelineName } from './names.ts';
import { unlessInaccessible } from './packing.ts';
import { Timeline } from './timeline.ts';

/**
 * The archive of one cluster, which consists of one or more timelines. See names.ts for the object
 * layout.
 */
export class Archive {
  /** The name that the cluster was given when it was founded. */
  readonly cluster: string;
  readonly store: ObjectStore;
  readonly keyring: Keyring;

  constructor(store: ObjectStore, cluster: string, keyring = new Keyring()) {
    this.store = store;
    this.cluster = cluster;
    this.keyring = keyring;
  }

  /** Returns the same archive, accessed through another view of its store. */
  through(store: ObjectStore): Archive {
    return new Archive(store, this.cluster, this.keyring);
  }

  /** Returns true if there is nothing that a restore could start from. */
  async isEmpty(): Promise<boolean> {
    for (const timeline of await this.allTimelines()) {
      if ((await timeline.snapshots()).length > 0 || (await timeline.hasFirstEntry())) return false;
    }
    return true;
  }

  /** Returns true if the store lists a snapshot, given as `TIMELINE/ID`. This needs no key. */
  async hasSnapshot(snapshot: string): Promise<boolean> {
    const [name, id] = snapshot.split('/');
    const timeline = name === firstTimeline ? name : parseTimelineName(`${name}/`);
    if (timeline === undefined) return false;
    return (await this.timeline(timeline).snapshots()).some((one) => one.id === id);
  }

  /** Returns the timeline with this name, which may have no objects yet. */
  timeline(name: TimelineName): Timeline {
    return new Timeline(this.store, this.cluster, name, this.keyring);
  }

  /**
   * Returns the restorable timelines, oldest first. An empty archive has just the first timeline.
   */
  async timelines(): Promise<Timeline[]> {
    const later = (await this.#directories()).filter(({ isPublished }) => isPublished);
    const first = this.timeline(firstTimeline);
    const hasFirst = later.length === 0 || (await first.beginsMs()) !== undefined;
    return [...(hasFirst ? [first] : []), ...later.map(({ timeline }) => timeline)];
  }

  /** Returns the timeline that writers continue and that restores use by default. */
  async newestTimeline(): Promise<Timeline> {
    for (const timeline of (await this.laterTimelines()).reverse()) {
      if (await timeline.isPublished()) return timeline;
    }
    return this.timeline(firstTimeline);
  }

  /**
   * Returns the timelines that a server has started to write, but has not yet published for use by
   * restores.
   */
  async unpublishedTimelines(): Promise<Timeline[]> {
    const directories = await this.#directories();
    return directories.filter(({ isPublished }) => !isPublished).map(({ timeline }) => timeline);
  }

  /** Returns the timelines that have a directory of their own, published or not, oldest first. */
  async laterTimelines(): Promise<Timeline[]> {
    const found = [];
    for await (const directory of this.store.list(`${this.cluster}/timelines`)) {
      const name = parseTimelineName(directory);
      if (name !== undefined) found.push(this.timeline(name));
    }
    return found;
  }

  /** Returns the latest index, up to `last`, before which any timeline has erased something. */
  async erasedUntil(last: number): Promise<number> {
    let found = 0;
    for (const timeline of await this.allTimelines()) {
      for (const { index } of await timeline.erasureNames()) {
        if (index <= last) found = Math.max(found, index);
      }
    }
    return found;
  }

  /** Returns the erased databases of a name, in the timelines that can be read. */
  async erasedLifetimes(
    name: string,
  ): Promise<(ArchivedLifetime & { readonly timeline: number })[]> {
    const found = [];
    for (const one of await this.timelines()) {
      const lifetimes = (await one.filter().catch(unlessInaccessible))?.of(name) ?? [];
      found.push(...lifetimes.map((lifetime) => ({ ...lifetime, timeline: numberOf(one.name) })));
    }
    return found;
  }

  /** Returns every timeline that may have objects, oldest first, with a single request. */
  async allTimelines(): Promise<Timeline[]> {
    return [this.timeline(firstTimeline), ...(await this.laterTimelines())];
  }

  async #directories(): Promise<{ timeline: Timeline; isPublished: boolean }[]> {
    const found = [];
    for (const timeline of await this.laterTimelines()) {
      found.push({ timeline, isPublished: await timeline.isPublished() });
    }
    return found;
  }
}

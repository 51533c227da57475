import { firstTimeline, parseTimelineName, type TimelineName } from './names.ts';
import type { ObjectStore } from './object-store.ts';
import type { ArchiveKey } from './packing.ts';
import { Timeline } from './timeline.ts';

/** The archive of one cluster: one timeline, or several. names.ts lists its objects. */
export class Archive {
  /** The name that the cluster got when it was founded. */
  readonly cluster: string;
  readonly store: ObjectStore;
  readonly #key: ArchiveKey;

  constructor(store: ObjectStore, cluster: string, key: ArchiveKey) {
    this.store = store;
    this.cluster = cluster;
    this.#key = key;
  }

  /** The timeline with this name. It may have no objects yet. */
  timeline(name: TimelineName): Timeline {
    return new Timeline(this.store, this.cluster, name, this.#key);
  }

  /** The timelines that can be restored, the oldest first. An empty archive has its first one. */
  async timelines(): Promise<Timeline[]> {
    const later = (await this.#folders()).filter(({ isPublished }) => isPublished);
    const first = this.timeline(firstTimeline);
    const hasFirst = later.length === 0 || (await first.beginsMs()) !== undefined;
    return [...(hasFirst ? [first] : []), ...later.map(({ timeline }) => timeline)];
  }

  /** The timeline that a writer continues, and that a restore takes. */
  async newestTimeline(): Promise<Timeline> {
    const published = (await this.#folders()).findLast(({ isPublished }) => isPublished);
    return published?.timeline ?? this.timeline(firstTimeline);
  }

  /** Timelines that a server has begun, and has not made usable. */
  async unpublishedTimelines(): Promise<Timeline[]> {
    const folders = await this.#folders();
    return folders.filter(({ isPublished }) => !isPublished).map(({ timeline }) => timeline);
  }

  async #folders(): Promise<{ timeline: Timeline; isPublished: boolean }[]> {
    const found = [];
    for await (const folder of this.store.list(`${this.cluster}/timelines`)) {
      const name = parseTimelineName(folder);
      if (name === undefined) continue;
      const timeline = this.timeline(name);
      found.push({ timeline, isPublished: await timeline.isPublished() });
    }
    return found;
  }
}

import type { PlantedBug } from './planted-bug.ts';

/** Bugs in the storage of the log, the vote and the snapshots. */
export const storageBugs: Readonly<Record<string, PlantedBug>> = {
  'a vote is not synced to the disk': {
    file: 'src/storage/directory/metadata.ts',
    patches: [
      {
        find: '    await file.write(bytes, 0);\n    await file.sync();',
        replace: '    await file.write(bytes, 0);',
      },
    ],
    why: 'after a power cut a server votes a second time in one term',
    world: 'a power cut after a vote',
    violates: ['a restart keeps the vote'],
  },
  'the directory of a new snapshot is not synced': {
    file: 'src/storage/snapshot/snapshot-files.ts',
    patches: [
      {
        find: '    await stored.moveTo(path);\n    await this.#disk.syncDirectory(this.#directory);',
        replace: '    await stored.moveTo(path);',
      },
    ],
    why: 'the log that the snapshot replaces is deleted, and a power cut then removes the snapshot too',
    world: 'power cuts during snapshots',
    violates: ['a restart keeps the snapshot', 'a restart keeps the log'],
  },
  'a server does not sync the files that a killed process left': {
    file: 'src/storage/recovery/recover.ts',
    patches: [{ find: 'await makeVisibleDurable(store);', replace: '[] as string[];' }],
    why: 'the server relies on a vote that is not durable, and a power cut removes that vote',
    world: 'a kill during a vote, and then a power cut',
    violates: ['a restart keeps the vote', 'a restart keeps the log'],
  },
  'writes are acknowledged before they are durable': {
    file: 'src/storage/log/write-queue.ts',
    patches: [
      {
        find: '        await this.#carryOut(group);\n        for (const { resolve } of group) resolve();',
        replace:
          '        for (const { resolve } of group) resolve();\n        await this.#carryOut(group);',
      },
    ],
    why: 'a power cut removes entries that were counted as copies',
    violates: ['a restart keeps the log'],
  },
  'the log writer forgets the start of a half-filled block': {
    file: 'src/storage/log/segment-writer.ts',
    patches: [
      {
        find: '    this.#buffer.copyWithin(0, whole, this.#filled);\n',
        replace: '    this.#buffer.fill(0, 0, whole);\n',
      },
    ],
    why: 'the next write destroys the end of the batch before it',
    violates: ['a restart keeps the log'],
  },
  'the log is truncated in memory but not on the disk': {
    file: 'src/storage/log/segments.ts',
    patches: [{ find: '    await this.#removeNewestFirst(dropped);\n', replace: '' }],
    why: 'after a restart the log holds entries of a deposed leader again',
    world: 'a power cut while a deposed leader truncates its log',
    violates: ['a restart keeps the log', 'log matching'],
  },
  'a truncation removes the oldest segment first': {
    file: 'src/storage/log/segments.ts',
    patches: [{ find: 'segments.toReversed()', replace: 'segments' }],
    why: 'a crash in the middle leaves a gap in the log',
    world: 'a power cut while a deposed leader truncates its log',
    violates: ['a restart keeps the log'],
  },
  'the log is removed before the snapshot that replaces it is durable': {
    file: 'src/storage/snapshot/snapshot-keeper.ts',
    patches: [
      {
        find: '    await space.retryWhileFull(() => this.#publish(meta, stored));\n',
        replace:
          '    await log().restart((meta.index + 1) as Index);\n    await space.retryWhileFull(() => this.#publish(meta, stored));\n',
      },
      {
        find: '    await this.#publishing.run(() => log().restart((meta.index + 1) as Index));\n',
        replace: '',
      },
    ],
    why: 'a crash in between leaves neither: the server loses entries that it has confirmed',
    world: 'a power cut while a snapshot is installed',
    violates: ['a restart keeps the log', 'a restart keeps the snapshot'],
  },
  'new entries are stored before the new term': {
    file: 'src/storage/raft-store.ts',
    patches: [
      { find: '    if (vote) await this.#storeVote(vote);\n', replace: '' },
      {
        find: '    if (entries.length > 0) await this.#log().append(entries);\n',
        replace:
          '    if (entries.length > 0) await this.#log().append(entries);\n    if (vote) await this.#storeVote(vote);\n',
      },
    ],
    why: 'a crash between the two writes leaves entries of a term that the server does not know',
    world: 'a power cut while a follower learns of a new term',
    violates: ['a restart keeps the vote'],
  },
  'batches of a segment are taken for single entries when they are read again': {
    file: 'src/storage/log/segment-reader.ts',
    patches: [
      {
        find: 'at = { offset: next, first: (at.first + count) as Index };',
        replace: 'at = { offset: next, first: (at.first + 1) as Index };',
      },
    ],
    why: 'a follower that is behind gets other entries than the leader has',
    world: 'a follower catches up from the log on disk',
    violates: ['log matching', 'a restart keeps the log'],
  },
};

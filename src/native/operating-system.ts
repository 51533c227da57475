/** Everything that a server wants from the system and that only Linux has. Other systems have a weaker answer to each question. */
export interface OperatingSystem {
  /** Whether unix sockets can have names that are no files. */
  readonly hasAbstractSockets: boolean;
  /** The numbers of the threads of this process. Empty when the system does not tell. */
  threads(): number[];
  /**
   * Gives a thread a priority, from -20 (first) to 19 (last). Returns false when the system does not allow it: some service managers
   * and containers forbid the call. The thread works all the same.
   * @param thread one of `threads`. Default: the calling thread
   */
  setThreadPriority(priority: number, thread?: number): boolean;
  /** How the calling thread, or the main thread, has spent its time. */
  activityOf(thread: 'calling' | 'main'): ThreadActivity;
  /** Begins to measure the calling thread. Undefined when the system does not tell. */
  openThreadTimes(): { read(): ThreadTimes; close(): void } | undefined;
  /** The memory that this process has. */
  residentBytes(): number;
  /** The file that lists the cgroups of this process, or undefined on a system without cgroups. */
  readonly cgroupsFile?: string;
  /** The open files and sockets of this process. */
  descriptors(): number[];
  /** The descriptors of the files below a folder. */
  descriptorsBelow(folder: string): number[];
  /** A path that opens the file of a descriptor again, also after the file was renamed or removed. Undefined when there is none. */
  pathOfDescriptor(descriptor: number): string | undefined;
  /** Names the process that has locked a file with flock(2), without touching the lock. Undefined: none, or the system does not tell. */
  lockHolder(path: string): Promise<string | undefined>;
}

/** How a thread has spent its time, as the kernel sees it. */
export interface ThreadActivity {
  /** Processor time since the thread began. */
  readonly processorMs: number;
  /** The thread waits for something. False: it runs, waits for a processor or for the disk, or is stopped. */
  readonly sleeps: boolean;
}

/** The times of a thread since it began, as the scheduler counts them. */
export interface ThreadTimes {
  readonly ranMs: number;
  /** The thread was ready to run, and others had the processors. */
  readonly waitedMs: number;
}

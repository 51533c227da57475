/**
 * The operating system services that only Linux fully provides. Other systems use a weaker fallback
 * for each.
 */
export interface OperatingSystem {
  /** Returns the bytes of this process's arguments as Latin-1, or none if they are unknown. */
  rawArguments(): readonly string[];
  /** Whether Unix sockets can have names outside the file system. */
  readonly hasAbstractSockets: boolean;
  /** Returns the ids of this process's threads, or an empty list if they are unavailable. */
  threads(): number[];
  /**
   * Sets a thread's nice value, from -20 (highest priority) to 19 (lowest). Returns false if that
   * is not permitted, as under some service managers and containers. The thread still runs normally
   * then.
   * @param thread an id from `threads`. Defaults to the calling thread
   */
  setThreadPriority(priority: number, thread?: number): boolean;
  /** Returns the CPU time and state of the calling thread or the main thread. */
  activityOf(thread: 'calling' | 'main'): ThreadActivity;
  /**
   * Starts measuring the calling thread's scheduler times. Returns undefined if they are
   * unavailable.
   */
  openThreadTimes(): { read(): ThreadTimes; close(): void } | undefined;
  /** Returns the resident set size of this process. */
  residentBytes(): number;
  /** The file that lists the cgroups of this process, or undefined on a system without cgroups. */
  readonly cgroupsFile?: string;
  /** The file that lists the mounts of this process, among them those of the cgroups. */
  readonly mountsFile?: string;
  /** Returns the open file descriptors of this process, including sockets. */
  descriptors(): number[];
  /** Returns this process's limit on open files, or undefined if it cannot be determined. */
  maxDescriptors(): number | undefined;
  /** Returns the descriptors of a directory and of the files under it. */
  descriptorsBelow(directory: string): number[];
  /**
   * Returns a path that reopens a descriptor's file, even if it was renamed or unlinked, or
   * undefined if there is none.
   */
  pathOfDescriptor(descriptor: number): string | undefined;
  /**
   * Describes the process that holds an flock(2) lock on a file, without touching the lock.
   * Resolves to undefined if there is none or it cannot be determined.
   */
  lockHolder(path: string): Promise<string | undefined>;
  /** Returns a handle for checking on another process. Creating it costs nothing. */
  watchProcess(name: ProcessName): WatchedProcess;
}

/** How a process identifies itself. */
export interface ProcessName {
  /** Its id within its own PID namespace. */
  readonly id: number;
  /** The inode of that namespace, or 0 if the process cannot see /proc. */
  readonly namespace: number;
}

export interface WatchedProcess {
  /** Returns true if it is computing or sleeping, and false if it is frozen or cannot be found. */
  isRunning(): boolean;
}

/** A thread's CPU time and state, as reported by the kernel. */
export interface ThreadActivity {
  /** The CPU time since the thread started. */
  readonly processorMs: number;
  /**
   * Whether the thread is sleeping. False if it is running, runnable, waiting for the disk, or
   * stopped.
   */
  readonly sleeps: boolean;
}

/** A thread's cumulative scheduler times. */
export interface ThreadTimes {
  readonly ranMs: number;
  /** The time that the thread was runnable but waiting for a CPU. */
  readonly waitedMs: number;
}

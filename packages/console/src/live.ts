import { useEffect, useState } from 'preact/hooks';
import { ratesBetween } from '../../../src/operations/observe/load-rates.ts';
import { ask, type Load, type Moment, noAnswer, RequestFailed, type Status } from './api.ts';
import { completed, knownConditions } from './follower-view.ts';

/** What the console knows of the server now. */
export interface Live {
  readonly status: Status;
  readonly conditions: ReturnType<typeof knownConditions>;
  readonly load: Load;
  /** The oldest first. */
  readonly moments: readonly Moment[];
  /** Why the last question was not answered. The rest is older then. */
  readonly problem: string | undefined;
}

const INTERVAL_MS = 1000;
/** A server that hangs keeps its connections open, so the page reports it long before the request times out. */
const OVERDUE_MS = 3000;
const LONG_PAUSE_MS = 15_000;
/** As much as the server remembers. */
const SHOWN_MS = 1_800_000;

/**
 * Asks the server each second, while somebody looks at the page. Undefined until the first answer. A text says why there is no
 * answer.
 */
export function useLive(): Live | string | undefined {
  const [live, setLive] = useState<Live | string>();
  useEffect(() => {
    let known: Live | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const look = async (): Promise<void> => {
      if (!document.hidden) {
        const overdue = setTimeout(() => {
          if (known !== undefined) setLive({ ...known, problem: noAnswer().message });
        }, OVERDUE_MS);
        const answer = await next(known);
        clearTimeout(overdue);
        if (typeof answer !== 'string') known = answer;
        setLive(answer);
      }
      timer = setTimeout(look, INTERVAL_MS);
    };
    void look();
    return () => clearTimeout(timer);
  }, []);
  return live;
}

async function next(before: Live | undefined): Promise<Live | string> {
  try {
    const [status, load] = await Promise.all([
      ask<Status>('/api/status').then(completed),
      ask<Load>('/api/load'),
    ]);
    // A server that has started again counts from 0. After a long pause the server knows better what has happened meanwhile.
    const pauseMs = before === undefined ? -1 : load.at - before.load.at;
    const isNext = before !== undefined && pauseMs > 0 && pauseMs < LONG_PAUSE_MS;
    const earlier = isNext ? before.moments : await ask<Moment[]>('/api/history');
    const now = Date.now();
    const moments = earlier.filter(({ at }) => at > now - SHOWN_MS);
    if (isNext) moments.push({ at: now, rates: ratesBetween(before.load, load) });
    return { status, conditions: knownConditions(), load, moments, problem: undefined };
  } catch (error) {
    if (!(error instanceof RequestFailed)) throw error;
    return before === undefined ? error.message : { ...before, problem: error.message };
  }
}

/** Asks for something again and again. `again` asks at once. */
export function usePolled<T>(
  path: string,
  everyMs: number,
): {
  readonly value: T | undefined;
  readonly problem: string | undefined;
  readonly again: () => void;
} {
  const [state, setState] = useState<{ value?: T; problem?: string | undefined }>({});
  const [round, setRound] = useState(0);
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let over = false;
    const look = async (): Promise<void> => {
      if (!document.hidden) {
        const answer = await ask<T>(path).then(
          (value) => ({ value }),
          (error: Error) => ({ problem: error.message }),
        );
        if (over) return;
        setState((last) => ({ ...last, problem: undefined, ...answer }));
      }
      timer = setTimeout(look, everyMs);
    };
    void look();
    return () => {
      over = true;
      clearTimeout(timer);
    };
  }, [path, everyMs, round]);
  return { value: state.value, problem: state.problem, again: () => setRound(round + 1) };
}

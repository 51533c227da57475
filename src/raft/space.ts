import { after, type Core, type Leader, voters } from './core.ts';
import type { Transition } from './events.ts';
import type { Progress } from './progress.ts';
import { majority } from './quorum.ts';

/**
 * Returns whether a follower is responsive and has free disk space. C servers never report a full
 * disk.
 */
export function isFit({ now, options }: Core, { heardAt, lacksSpace }: Progress): boolean {
  return !lacksSpace && now < after(heardAt, options.electionTimeoutMs);
}

/**
 * Computes the fields of a `Transition` that describe disk space. Only needed while some server's
 * disk is full.
 */
export function spaceIn(
  core: Core,
): Pick<Transition, 'lacksSpace' | 'refusesWrites' | 'shouldHandOver'> {
  const { lacksSpace, state } = core;
  const own = lacksSpace ? ({ lacksSpace } as const) : {};
  if (state.kind !== 'leader') return own;
  const needed = majority(voters(core).length);
  const others = fitFollowers(core, state);
  const refusesWrites = lacksSpace || others + 1 < needed;
  const shouldHandOver = lacksSpace && others >= needed;
  return {
    ...own,
    ...(refusesWrites ? { refusesWrites } : {}),
    ...(shouldHandOver ? { shouldHandOver } : {}),
  };
}

function fitFollowers(core: Core, leader: Leader): number {
  const fit = voters(core).filter(({ id }) => {
    const progress = leader.progress.get(id);
    return progress !== undefined && isFit(core, progress);
  });
  return fit.length;
}

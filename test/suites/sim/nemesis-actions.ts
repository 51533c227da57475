import type { Host } from './host.ts';
import type { Nemesis } from './nemesis.ts';

/** Injects a fault or other event into one host or the whole cluster. */
export type NemesisAction = (nemesis: Nemesis, host: Host) => void;

/**
 * All fault injection actions, each chosen with a probability proportional to its weight. Every
 * seed disables some of them.
 */
export const nemesisActions: Readonly<
  Record<string, { readonly weight: number; readonly run: NemesisAction }>
> = {
  'power cut': { weight: 3, run: (nemesis, host) => nemesis.crash(host, 'power cut') },
  kill: { weight: 2, run: (nemesis, host) => nemesis.crash(host, 'kill') },
  'all power cut': { weight: 1, run: (nemesis) => nemesis.crashAll() },
  pause: { weight: 3, run: (nemesis, host) => nemesis.pause(host) },
  'busy main thread': { weight: 3, run: (nemesis, host) => nemesis.stall(host) },
  partition: { weight: 3, run: (nemesis) => nemesis.partition() },
  'one server cut off': { weight: 3, run: (nemesis, host) => nemesis.isolate(host) },
  'left behind': { weight: 3, run: (nemesis, host) => nemesis.leaveBehind(host) },
  'network repaired': { weight: 3, run: (nemesis) => nemesis.repairNetwork() },
  'broken link': { weight: 3, run: (nemesis, host) => nemesis.breakLink(host) },
  'slow disk': { weight: 2, run: (nemesis, host) => nemesis.slowDisk(host) },
  'broken disk': { weight: 1, run: (nemesis, host) => nemesis.breakDisk(host) },
  'some paths cut': { weight: 2, run: (nemesis) => nemesis.cutSomePaths() },
  'slow network': { weight: 2, run: (nemesis) => nemesis.slowNetwork() },
  'change of members': { weight: 4, run: (nemesis) => nemesis.operators.changeMembers() },
  'transfer of leadership': { weight: 3, run: (nemesis) => nemesis.operators.transfer() },
  'transfer with a write': { weight: 2, run: (nemesis) => nemesis.scenarios.transferWithWrite() },
  'transfer there and back': {
    weight: 2,
    run: (nemesis) => nemesis.scenarios.transferThereAndBack(),
  },
  'leadership lost and regained': {
    weight: 2,
    run: (nemesis) => nemesis.scenarios.loseAndRegain(),
  },
  'transfer on a slow network': {
    weight: 3,
    run: (nemesis) => nemesis.scenarios.transferOnSlowNetwork(),
  },
  'transfer while the old leader is cut off': {
    weight: 3,
    run: (nemesis) => nemesis.scenarios.transferWhileCutOff(),
  },
};

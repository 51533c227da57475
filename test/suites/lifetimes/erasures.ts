import { existsSync, readFileSync } from 'node:fs';
import { markersIn } from './markers.ts';
import type { Lifetime } from './model.ts';
import type { World } from './world.ts';

/** A name and a time at which the archive has had certain rows of a database. */
export interface RestorePoint {
  readonly lifetime: Lifetime;
  readonly name: string;
  readonly at: string;
  readonly markers: readonly string[];
}

/** Runs `backup erase`, and holds it to its word. */
export class Erasures {
  readonly points: RestorePoint[] = [];
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Returns the id under which the command lists the newest dropped database of each name. */
  async latestIdsOf(names: readonly string[]): Promise<string[]> {
    const { output } = await this.#world.site.command('backup', 'erase', ...names);
    return names.map((name) => {
      const rows = output.matchAll(
        new RegExp(`^${name} .* (?:dropped|renamed to \\w+) +(\\d+)$`, 'gm'),
      );
      const id = [...rows].at(-1)?.[1];
      if (id === undefined) throw new Error(`no dropped ${name} is listed: ${output}`);
      return id;
    });
  }

  /**
   * Runs the command, and returns its output unless it says that nothing is left.
   * @param meant the lifetimes that hold the data which the arguments name
   */
  async erase(meant: readonly Lifetime[], args: readonly string[]): Promise<string | undefined> {
    const { output } = await this.#world.site.command('backup', 'erase', ...args, '--yes');
    if (!output.includes('found nothing left')) return output;
    for (const lifetime of meant) lifetime.isErased = true;
    return undefined;
  }

  /** Checks that no row of an erased database can be restored, and every row of any other. */
  async check(): Promise<void> {
    const world = this.#world;
    await world.site.untilArchived(world.model.current[0].name);
    for (const { at, lifetime, markers, name } of this.points) {
      const file = world.site.newPath();
      const { output } = await world.site.command('restore', '--at', at, '--database', name, file);
      const found = markersIn(existsSync(file) ? readFileSync(file, 'latin1') : '');
      const place = `${lifetime} as ${name}`;
      if (lifetime.isErased) {
        if (found.size > 0) world.find('an erased database can be restored', place, [...found][0]);
      } else if (!markers.every((marker) => found.has(marker))) {
        world.find('a database that was not erased is not restored as before', place, output);
      }
    }
  }
}

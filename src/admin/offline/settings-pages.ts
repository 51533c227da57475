import type { DatabaseFiles } from '../../archive/restore/database-files.ts';
import { type DeltaGroup, type Page, pageBytes } from '../../protocol/commands.ts';
import { settingsDatabase } from '../../protocol/database-settings.ts';
import { expandDelta } from '../../protocol/page-delta.ts';
import { readSettings, type StoredSettings } from '../../replica/settings-file.ts';
import { loadNativeAddon } from '../../runtime/native/addon.ts';
import { fastestCrc } from '../../storage/disk/fastest-crc.ts';

/** A copy of the settings database in memory, which follows the log. */
export class SettingsPages {
  readonly #pages = new Map<number, Uint8Array>();
  readonly #checksum = fastestCrc(loadNativeAddon().addon);

  /** Copies the settings of a restored state. */
  static of(files: DatabaseFiles): SettingsPages {
    const copy = new SettingsPages();
    const file = files.existing.get(settingsDatabase);
    for (let number = 1; file !== undefined && number <= file.pageCount; number++) {
      const page = Buffer.alloc(pageBytes);
      file.copyPage(number, page, 0);
      copy.#pages.set(number, page);
    }
    return copy;
  }

  apply(pages: readonly Page[]): void {
    for (const { content, number } of pages) this.#pages.set(number, Buffer.from(content));
  }

  /** @throws WireError if the delta does not match the pages, which are then unchanged */
  applyDelta(groups: readonly DeltaGroup[]): void {
    this.apply(expandDelta(groups, (number) => this.#pages.get(number), this.#checksum));
  }

  read(): StoredSettings {
    return readSettings((number) => this.#pages.get(number));
  }
}

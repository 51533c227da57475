/** What the console's tests do on a page. */
import { readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';

export const click = (page: Page, name: string | RegExp) =>
  page.getByRole('button', { name, exact: true }).click();
export const goTo = (page: Page, path: string) => page.evaluate(`location.hash = '#/${path}'`);
export const editor = (page: Page) => page.getByRole('textbox', { name: 'SQL' });
export const cells = (page: Page) => page.locator('.result td').allTextContents();

export async function type(page: Page, script: string): Promise<void> {
  await editor(page).press('Control+a');
  await page.keyboard.insertText(script);
}

/** Runs a script in the editor, and waits until the page shows `outcome`. */
export async function run(page: Page, script: string, outcome: string | RegExp): Promise<void> {
  await type(page, script);
  await click(page, /^Run/);
  await page.locator('[aria-live]').getByText(outcome).first().waitFor();
}

/** Clicks a button, and returns the path of the file that it saves. */
export async function downloadedFile(page: Page, name: string): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), click(page, name)]);
  return file.path();
}

export async function download(page: Page, name: string): Promise<string> {
  return readFileSync(await downloadedFile(page, name), 'utf8');
}

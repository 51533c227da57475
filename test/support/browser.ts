import { type Browser, chromium } from 'playwright-core';
import type { Test } from 'tap';
import { browserPath } from '../suites/interop/tools.ts';

/** Starts a browser, which is closed when the test ends. */
export async function browserFor(t: Test): Promise<Browser> {
  // Without a GPU, Chromium would emulate one.
  const args = ['--no-sandbox', '--disable-gpu', '--disable-software-rasterizer'];
  const browser = await chromium.launch({ executablePath: browserPath, args });
  t.teardown(() => browser.close());
  return browser;
}

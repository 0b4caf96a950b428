/**
 * Drives Chromium in tests through `playwright-core`. The package is loaded on demand, and the types that tests use are
 * declared here, so the project compiles without it.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { programPath } from '../../../peers/peer.ts';

export interface Locator {
  click(): Promise<void>;
  count(): Promise<number>;
  fill(text: string): Promise<void>;
  first(): Locator;
  focus(): Promise<void>;
  textContent(): Promise<string | null>;
  waitFor(): Promise<void>;
}

export interface Page {
  close(): Promise<void>;
  readonly keyboard: { type(text: string): Promise<void>; press(key: string): Promise<void> };
  context(): Context;
  getByLabel(text: string): Locator;
  getByRole(role: string, options: { readonly name: string | RegExp; readonly exact?: boolean }): Locator;
  getByText(text: string | RegExp): Locator;
  /** Runs a function in the page. The function must not reference anything outside its own body. */
  evaluate<Result>(work: () => Result | Promise<Result>): Promise<Result>;
  goto(url: string): Promise<unknown>;
  locator(selector: string): Locator;
  on(event: 'pageerror', listener: (error: Error) => void): void;
  on(event: 'dialog', listener: (dialog: { message(): string; dismiss(): Promise<void> }) => void): void;
  waitForURL(url: string): Promise<void>;
}

interface Context {
  newCDPSession(page: Page): Promise<DebugSession>;
  newPage(): Promise<Page>;
  setDefaultTimeout(ms: number): void;
}

interface DebugSession {
  send(method: 'Runtime.evaluate', options: object): Promise<{ readonly result: { readonly value?: unknown } }>;
}

export interface Browser {
  newContext(options: {
    readonly viewport: { readonly width: number; readonly height: number };
    readonly ignoreHTTPSErrors?: boolean;
    readonly httpCredentials?: { readonly username: string; readonly password: string };
  }): Promise<Context>;
  close(): Promise<void>;
}

interface Playwright {
  readonly chromium: {
    launch(options: { readonly executablePath: string; readonly args: readonly string[] }): Promise<Browser>;
  };
}

/** Without these flags, Chromium contacts its vendor's servers for updates on every start. */
export const QUIET: readonly string[] = [
  ...['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking'],
  ...['--disable-component-update', '--disable-sync'],
];

const load: NodeJS.Require = createRequire(import.meta.url);

export async function startChromium(args: readonly string[] = []): Promise<Browser> {
  const { chromium } = load('playwright-core') as Playwright;
  return await chromium.launch({ executablePath: programPath('chromium') ?? 'chromium', args: [...QUIET, ...args] });
}

/** Presses Tab until the element has focus. */
export async function tabTo(page: Page, selector: string): Promise<void> {
  for (let presses = 0; presses < 100; presses++) {
    if ((await page.locator(`${selector}:focus`).count()) > 0) return;
    await page.keyboard.press('Tab');
  }
  throw new Error(`Tab does not lead to ${selector}`);
}

/**
 * Returns the violations that an accessibility checker finds on the page, as `rule: element`. The page's content
 * security policy blocks external scripts, but not scripts that a debugger injects.
 */
export async function accessibilityFaults(page: Page): Promise<readonly string[]> {
  const debug = await page.context().newCDPSession(page);
  const checker = readFileSync(load.resolve('axe-core/axe.min.js'), 'utf8');
  const expression = `${checker}; axe.run().then(({ violations }) => violations.map(({ id, nodes }) => id + ': ' + nodes[0].html))`;
  const { result } = await debug.send('Runtime.evaluate', { expression, awaitPromise: true, returnByValue: true });
  return result.value as readonly string[];
}

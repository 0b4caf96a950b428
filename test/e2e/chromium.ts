/**
 * Chromium for tests, by `playwright-core`. Loaded when a test needs it, and declared here as far as tests use it: so the project compiles where the package is
 * not installed.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { programPath } from '../peers/peer.ts';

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
  /** In the page; the function must not use anything from outside of it. */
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

/** Without them Chromium asks its maker's hosts for updates at every start. */
const QUIET: readonly string[] = [
  ...['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking'],
  ...['--disable-component-update', '--disable-sync'],
];

const load: NodeJS.Require = createRequire(import.meta.url);

export async function startChromium(): Promise<Browser> {
  const { chromium } = load('playwright-core') as Playwright;
  return await chromium.launch({ executablePath: programPath('chromium') ?? 'chromium', args: QUIET });
}

/** Presses Tab until the element has the focus. */
export async function tabTo(page: Page, selector: string): Promise<void> {
  for (let presses = 0; presses < 100; presses++) {
    if ((await page.locator(`${selector}:focus`).count()) > 0) return;
    await page.keyboard.press('Tab');
  }
  throw new Error(`Tab does not lead to ${selector}`);
}

/** What an accessibility checker finds on the page: `rule: element`. The policy of the page forbids scripts from elsewhere, but not those of a debugger. */
export async function accessibilityFaults(page: Page): Promise<readonly string[]> {
  const debug = await page.context().newCDPSession(page);
  const checker = readFileSync(load.resolve('axe-core/axe.min.js'), 'utf8');
  const expression = `${checker}; axe.run().then(({ violations }) => violations.map(({ id, nodes }) => id + ': ' + nodes[0].html))`;
  const { result } = await debug.send('Runtime.evaluate', { expression, awaitPromise: true, returnByValue: true });
  return result.value as readonly string[];
}

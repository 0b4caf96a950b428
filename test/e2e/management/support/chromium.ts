/**
 * Drives Chromium in tests through `playwright-core`. The package is loaded on demand, and the types that tests use are
 * declared here, so the project compiles without it.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { programPath } from '../../../peers/peer.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { E2E_TIMEOUT_MS } from '../../support/node-process.ts';

export interface Locator {
  click(): Promise<void>;
  count(): Promise<number>;
  fill(text: string): Promise<void>;
  first(): Locator;
  boundingBox(): Promise<{ readonly width: number; readonly height: number } | null>;
  focus(): Promise<void>;
  inputValue(): Promise<string>;
  textContent(): Promise<string | null>;
  waitFor(options?: { readonly state?: 'detached'; readonly timeout?: number }): Promise<void>;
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
  on(event: 'request', listener: (request: { url(): string }) => void): void;
  url(): string;
  route(url: string, handler: (route: { fulfill(response: object): Promise<void> }) => unknown): Promise<void>;
  unroute(url: string): Promise<void>;
  waitForEvent(event: 'requestfailed', matches: (request: { method(): string }) => boolean): Promise<unknown>;
  waitForURL(url: string): Promise<void>;
}

interface Context {
  newCDPSession(page: Page): Promise<DebugSession>;
  newPage(): Promise<Page>;
  setDefaultTimeout(ms: number): void;
  waitForEvent(event: 'page'): Promise<Page>;
  /** Sets what the user enters when the browser next prompts for a login. */
  setHTTPCredentials(login: Login): Promise<void>;
}

interface DebugSession {
  send(method: 'Runtime.evaluate', options: object): Promise<{ readonly result: { readonly value?: unknown } }>;
}

interface Login {
  readonly username: string;
  readonly password: string;
}

export interface Browser {
  newContext(options: {
    readonly viewport: { readonly width: number; readonly height: number };
    readonly ignoreHTTPSErrors?: boolean;
    readonly httpCredentials?: Login;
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

/** With a `namespace`, the browser runs in that network namespace. */
export async function startChromium(args: readonly string[] = [], namespace?: string): Promise<Browser> {
  const { chromium } = load('playwright-core') as Playwright;
  const program = programPath('chromium') ?? 'chromium';
  const executablePath = namespace === undefined ? program : join(tempDir('chromium'), 'in-namespace');
  if (namespace !== undefined)
    writeFileSync(executablePath, `#!/bin/sh\nexec ip netns exec ${namespace} ${program} "$@"\n`, { mode: 0o755 });
  return await chromium.launch({ executablePath, args: [...QUIET, ...args] });
}

/** Opens a page in a context of its own, which has no cached credentials. */
export async function openPage(browser: Browser, url: string, login?: Login): Promise<Page> {
  const secured = login && { ignoreHTTPSErrors: true, httpCredentials: login };
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, ...secured });
  context.setDefaultTimeout(E2E_TIMEOUT_MS);
  const page = await context.newPage();
  await page.goto(url);
  return page;
}

/** Opens an action's dialog, confirms it, and closes it when it shows the outcome. */
export async function perform(page: Page, action: string, outcome: string | RegExp = 'Done.'): Promise<void> {
  await page.getByRole('button', { name: `${action}…`, exact: true }).click();
  await confirm(page, action, outcome);
}

export async function confirm(page: Page, action: string, outcome: string | RegExp = 'Done.'): Promise<void> {
  await page.getByRole('button', { name: action, exact: true }).click();
  await page.getByText(outcome).waitFor();
  await page.getByRole('button', { name: 'Close', exact: true }).click();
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

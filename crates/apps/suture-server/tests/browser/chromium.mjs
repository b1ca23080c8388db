// Opens Chromium, finds things as a screen reader does, and checks what every view must fulfil.

import assert from "node:assert/strict";
import { createRequire } from "node:module";

// Unlike `import`, this looks in NODE_PATH.
const require = createRequire(import.meta.url);
const { chromium } = require("playwright-core");
const axe = require("axe-core");

export const MARKUP = '<img src="x"><b>bold</b> &amp;';
const WAIT_MAX_MS = 180_000;
const DESKTOP = { width: 1400, height: 900 };
const LOOKS = [
  ["phone", "light", { width: 360, height: 760 }],
  ["dark", "dark", DESKTOP],
  ["light", "light", DESKTOP],
];

/** A page that closes with the test. `errors` collects exceptions and errors on its console. */
export async function open(test) {
  const args = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args });
  test.after(() => browser.close());
  const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: DESKTOP });
  page.setDefaultTimeout(WAIT_MAX_MS);
  const errors = [];
  page.on("pageerror", (error) => errors.push(`exception: ${error.stack}`));
  page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
  return { page, errors };
}

export const button = (scope, name) => scope.getByRole("button", { name, exact: true });
export const region = (page, name) => page.getByRole("region", { name, exact: true });
export const heading = (page, name) => page.getByRole("heading", { level: 1, name }).waitFor();
export const visit = (page, name) => page.getByRole("navigation").getByRole("link", { name }).click();
export const sees = (scope, text) => scope.getByText(text).first().waitFor();
export const hasFocus = (locator) => locator.evaluate((element) => element === document.activeElement);

/** Clicks a command, and gives the reason in its dialog. */
export async function begin(page, command, reason) {
  await button(page.getByRole("main"), command).click();
  await page.getByLabel("Reason").fill(reason);
  return page.getByRole("dialog");
}

export async function steer(page, command, reason) {
  const dialog = await begin(page, command, reason);
  await button(dialog, command).click();
  await dialog.waitFor({ state: "hidden" });
}

/** Checks accessibility and width on a phone, in the dark and in the light. Saves a screenshot of each. */
export async function inspect(page, name) {
  await page.evaluate(`if (!window.axe) { ${axe.source} }`);
  for (const [look, colorScheme, size] of LOOKS) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    await page.evaluate(() => window.scrollTo(0, 0));
    await page.screenshot({ path: `demo/out/fleet/${name}-${look}.png`, fullPage: true });
    const findings = await page.evaluate(async () => {
      // The page updates itself in animation frames, and axe needs it to stand still.
      const [request, waiting] = [window.requestAnimationFrame, []];
      window.requestAnimationFrame = (callback) => void waiting.push(callback);
      await new Promise(request);
      const { violations } = await window.axe.run({ resultTypes: ["violations"], preload: false });
      window.requestAnimationFrame = request;
      for (const callback of waiting) request(callback);
      return violations.map(({ id, nodes: [node] }) => `${id}: ${node.html} ${node.failureSummary}`);
    });
    assert.deepEqual(findings, [], `${name}, ${look}`);
    const width = await page.evaluate(() => document.documentElement.scrollWidth);
    assert.ok(width <= size.width, `${name}, ${look}: the page is ${width} pixels wide`);
  }
}

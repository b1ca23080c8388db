// Drives and watches the rollouts of the fleet demo through the page. Everything here is real.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { test } from "node:test";
import {
  begin,
  button,
  hasFocus,
  heading,
  inspect,
  MARKUP,
  open,
  region,
  sees,
  steer,
  visit,
} from "./chromium.mjs";

const FIX = "cve-2024-51741";
const SECOND = "cve-2025-67733";
const BAD = "check-values";

/** The demo checks its own claims, and ends with an error if one fails. */
function startDemo(t) {
  const command = `exec setpriv --pdeathsig TERM ${process.env.FLEET_DEMO ?? "demo/run --fleet person"}`;
  const child = spawn("sh", ["-c", command], { stdio: ["pipe", "pipe", "inherit"] });
  const ended = once(child, "close").then(([code]) => assert.equal(code, 0, "the demo has failed"));
  t.after(() => child.kill());
  const lines = createInterface(child.stdout).on("line", console.log)[Symbol.asyncIterator]();
  const says = async (pattern) => {
    const { value, done } = await lines.next();
    assert.ok(!done, `the demo ended before it said ${pattern}`);
    return value.match(pattern) ?? says(pattern);
  };
  return { says, ended, pressEnter: () => child.stdin.end("\n") };
}

async function logIn(page, address) {
  const response = await page.goto(address);
  assert.match(response.headers()["content-security-policy"], /default-src 'none'/);
  await sees(page, "6 of 6 online");
  assert.doesNotMatch(page.url(), /token/);
  await page.reload();
  await sees(page.getByRole("banner"), "cora (commander)");
}

async function pauseByKeyboard(page) {
  const pause = button(page.getByRole("main"), "Pause");
  await page.reload();
  await heading(page, /Soaking|Blocked/);
  for (let presses = 0; !(await hasFocus(pause)); presses++) {
    assert.ok(presses < 20, "Tab doesn't reach the button");
    await page.keyboard.press("Tab");
  }
  await page.keyboard.press("Enter");
  await page.keyboard.type(`${MARKUP}\n`);
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  await heading(page, "Paused");
  await sees(region(page, "Log"), `paused the rollout: ${MARKUP}`);
  await sees(region(page, "Waiting"), MARKUP);
  assert.equal(await page.locator("main img, main b").count(), 0);
  assert.ok(await hasFocus(pause), "the focus comes back, and survives updates");
}

async function rollOutTheFix(page) {
  await visit(page, FIX);
  await sees(region(page, "Approvals"), "rob");
  await steer(page, "Start", "the hole is open");
  await pauseByKeyboard(page);
  await steer(page, "Resume", "all is well");
  for (const gate of ["errors", "latency", "capacity"]) await sees(region(page, `Gate ${gate}`), /^Pass$/);
  await region(page, "Gate errors")
    .getByRole("img", { name: /canary \d.*control \d.*bound \d/ })
    .waitFor();
  await inspect(page, "canary");
  await steer(page, "Promote", "the gates pass");
  await sees(page.getByRole("list", { name: "Stages" }), "promoted by cora");
  await heading(page, `${FIX} Completed`);
  await sees(page.getByRole("main"), "6 of 6 patched");
}

const exposure = (page, name) => region(page, "Exposure").getByRole("row", { name: new RegExp(name, "i") });

async function rollOutTheSecondFix(page) {
  await visit(page, "Fleet");
  await sees(exposure(page, FIX), /^Closed$/);
  await sees(exposure(page, SECOND), /^Open$/);
  await inspect(page, "exposure");
  await visit(page, SECOND);
  await steer(page, "Start", "another hole is open");
  for (const gate of ["errors", "latency", "capacity"]) await sees(region(page, `Gate ${gate}`), /^Pass$/);
  await steer(page, "Promote", "the gates pass");
  await heading(page, `${SECOND} Completed`);
}

async function watchTheBadPatch(page) {
  await visit(page, BAD);
  await heading(page, `${BAD} Planned`);
  await steer(page, "Start", "reviewed and rehearsed");
  await heading(page, `${BAD} Rolled back`);
  await sees(region(page, "Alarms"), /errors|latency/);
  await sees(page.getByRole("region", { name: /^Gate/ }), /^Fail$/);
  await inspect(page, "rolled-back");
}

async function rollBackTheFix(page) {
  await visit(page, FIX);
  await heading(page, `${FIX} Completed`);
  await button(await begin(page, "Roll back", "by mistake"), "Cancel").click();
  await steer(page, "Roll back", "a drill");
  await heading(page, `${FIX} Rolled back`);
  await sees(region(page, "Log"), "ordered a rollback: a drill");
  assert.equal(await page.getByText("by mistake").count(), 0);
}

async function drive(demo, { page, errors }) {
  const [, address] = await demo.says(/dashboard +(https:\S+)/);
  await logIn(page, address);
  await visit(page, BAD);
  await sees(region(page, "Approvals"), /Missing.*review/);
  assert.ok(await button(page, "Start").isDisabled());
  await demo.says(`start ${FIX}`);
  await rollOutTheFix(page);
  await demo.says(`start ${SECOND}`);
  await rollOutTheSecondFix(page);
  await demo.says(`start ${BAD}`);
  await watchTheBadPatch(page);
  await demo.says(/press Enter/);
  assert.match(await readFile(`demo/out/fleet/${FIX}.html`, "utf8"), /the gates pass/);
  await visit(page, "Fleet");
  await sees(region(page, "Nodes"), FIX);
  await sees(region(page, "Log"), "cache-6 has its traffic again");
  assert.match(await readFile("demo/out/fleet/logs/haproxy.log", "utf8"), /cache-6 enters drain state/);
  await inspect(page, "fleet");
  await rollBackTheFix(page);
  await visit(page, "Fleet");
  await sees(exposure(page, FIX), /^Open$/);
  await sees(exposure(page, SECOND), /^Closed$/);
  assert.deepEqual(errors, []);
  demo.pressEnter();
  await demo.says(/CVE-2024-51741: 6 exposed/);
  await demo.says(/CVE-2025-67733: 0 exposed, 6 patched/);
  await sees(page, "Not live since");
}

test("an operator rolls two fixes out, sees a bad patch taken back, and rolls back", async (t) => {
  const browser = await open(t);
  const demo = startDemo(t);
  try {
    await Promise.all([drive(demo, browser), demo.ended]);
  } catch (error) {
    console.log(browser.errors, await browser.page.locator("body").innerText());
    throw error;
  }
});

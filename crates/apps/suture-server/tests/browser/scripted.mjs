// The page before a scripted server, for what the demo lacks: 5,000 nodes, outages and refusals.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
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

const AT = "2026-01-02T03:04:05.123456789Z";
const LONG = "long".repeat(40);
const TYPES = { html: "text/html", css: "text/css", js: "text/javascript", svg: "image/svg+xml" };
const line = (index, text) => ({ index, at: AT, kind: "rollout.stage", rollout: "large", text });

function views() {
  const names = Array.from({ length: 5000 }, (_, index) => `web-${String(index).padStart(4, "0")}`);
  const summary = {
    name: "large",
    title: LONG,
    created: AT,
    state: "soaking",
    stage: 2,
    patched: 4999,
    fixed: 0,
    gone: 0,
    retired: false,
    targets: 5000,
  };
  const machine = { region: "east", labels: { note: MARKUP }, groups: [], state: "online", patches: [] };
  const nodes = names.map((name, index) => ({ name, stage: index ? 2 : 1, desired: "on", observed: "on" }));
  Object.assign(nodes[4321], { observed: null, unavailable: true, problem: MARKUP });
  const gate = { action: "hold", verdict: "wait", text: MARKUP, unit: "" };
  const rollout = {
    ...summary,
    bundle: "a".repeat(64),
    plan: "b".repeat(64),
    soak_left: 4000,
    blockers: names,
    alarms: [LONG],
    stages: ["1 node", LONG].map((scope) => ({ scope, soak: 7200 })),
    gates: [
      { ...gate, name: "empty", points: [] },
      { ...gate, name: "zero", points: [{ at: AT, canary: 0, control: null, bound: 0 }] },
    ],
    nodes,
    approvals: { present: [MARKUP], missing: [] },
    class: "local",
    warnings: [],
    on_rollback: [],
    groups: [],
    activation: null,
  };
  const fleet = { leader: "one", nodes: names.map((name) => ({ name, ...machine })), rollouts: [summary] };
  fleet.proposals = [{ ready: rollout.bundle }, { failed: MARKUP }, "building"].map((progress, index) => ({
    proposal: { name: `web-${index}`, title: `update ${index}`, progress },
    ...{ by: "ann", at: AT, is_open: true },
  }));
  const processes = names.slice(0, 10).map((node) => ({ node, since: AT, why: MARKUP }));
  const counts = { exposed: 10, unknown: 1, patched: 4989, fixed: 0 };
  const open = { id: "CVE-2026-0001", title: LONG, bundles: [rollout.bundle], rollouts: ["large"] };
  const quiet = { ...open, exposed: 0, unknown: 0, patched: 0, fixed: 0, processes: [] };
  const vulnerabilities = [
    { ...open, ...counts, processes, severity: "critical", next: [`\`suture approve ${LONG}\``, MARKUP] },
    { ...quiet, id: "CVE-2026-0002", accepted: { [MARKUP]: 1 } },
    { ...quiet, id: "CVE-2026-0003", not_affected: { "only on Windows": 2 } },
  ];
  const sources = [{ ecosystem: "Go", count: 4321, fetched: AT }];
  const exposure = {
    vulnerabilities,
    unchecked: [MARKUP],
    scan: { at: AT, sources, deferred: 312, accepted: [] },
  };
  fleet.nodes[0].member_of = ["ensemble"];
  return { fleet, rollout, exposure, log: [line(7, "first")] };
}

/** Seven validators, of which five are armed and one lags. */
function arming(rollout) {
  const names = Array.from({ length: 7 }, (_, index) => `val-${index + 1}`);
  const members = names.map((name, index) => ({ name, power: 10, leads: index === 6, away: null }));
  members[5].away = "has not caught up";
  const meanings = ["below one third", "from one third", MARKUP];
  const bands = [0, 24, 47].map((from, index) => ({ from, meaning: meanings[index] }));
  const group = { name: "validators", quorum: "bft", power: 70, tolerated: 23, away: 10, patched: 0 };
  const state = (index) => (index < 5 ? "on" : "dark");
  return {
    ...rollout,
    ...{ title: "Refuse empty keys", class: "replicated", state: "blocked", stage: 3, soak_left: null },
    ...{ patched: 5, dark: 2, targets: 7, gates: [], alarms: [], warnings: ["it may miss a round"] },
    blockers: ["val-6 of group validators has not caught up"],
    stages: ["1 node", "100 %", "100 %"].map((scope, index) => ({ scope, soak: 0, dark: index < 2 })),
    nodes: names.map((name, index) => {
      return { name, stage: index < 5 ? 3 : 2, desired: state(index), observed: state(index) };
    }),
    groups: [{ ...group, members, bands }],
    activation: {
      activation: { feature: "keys", version: 2, unit: "height", threshold: 95 },
      ...{ at: 1200, progress: "arming", position: 1012, armed_percent: 71 },
    },
  };
}

/** Three members of a group, of which the second restarts with the new version. */
function updating(rollout) {
  const nodes = [
    { name: "store-1", stage: 1, desired: "on", observed: "on" },
    { name: "store-2", stage: 2, desired: "on", observed: "removed", unavailable: true, drained: true },
    { name: "store-3", stage: 2, desired: "removed", observed: "removed" },
  ];
  const members = nodes.map(({ name, unavailable }, index) => {
    return { name, power: 1, leads: index === 2, away: unavailable ? "doesn't answer" : null };
  });
  return {
    ...rollout,
    ...{ title: "store 3.6.17", method: "update", state: "running", soak_left: null, nodes },
    ...{ patched: 1, targets: 3, gates: [], alarms: [], blockers: [] },
    stages: ["1 node", "100 %"].map((scope) => ({ scope, soak: 600 })),
    groups: [
      { name: "store", quorum: "majority", power: 3, tolerated: 1, away: 1, patched: 1, members, bands: [] },
    ],
  };
}

/** Pods of three containers each. The last workload is open, and one pod of the second is silent. */
function cluster(workloads, replicas) {
  const owners = Array.from({ length: workloads }, (_, index) => `app-${index + 10}`);
  const hosts = Array.from({ length: Math.ceil((workloads * replicas) / 50) }, (_, index) => `node-${index}`);
  const containers = owners.flatMap((owner, rank) =>
    Array.from({ length: replicas * 3 }, (_, index) => {
      const [pod, container] = [
        `${owner}-${Math.floor(index / 3)}`,
        ["main", "exporter", "proxy"][index % 3],
      ];
      return {
        name: `shop/${pod}/${container}`,
        workload: `shop/${owner}`,
        labels: { owner, container, note: MARKUP },
        place: { host: hosts[index % hosts.length], pod },
        state: pod === "app-11-1" ? "silent" : "online",
        patches: container === "main" && rank < workloads - 1 ? ["large"] : [],
      };
    }),
  );
  const { fleet, exposure } = views();
  const last = containers.filter(
    ({ labels }) => labels.owner === owners.at(-1) && labels.container === "main",
  );
  const processes = last.map(({ name }) => ({
    node: name,
    name: "app",
    why: `${MARKUP} is the reason. `.repeat(9),
  }));
  const nodes = [...hosts.map((name) => ({ name, state: "online", patches: [] })), ...containers];
  const open = {
    title: "A crash before the login",
    exposed: replicas,
    next: ["`suture propose app`"],
    processes,
  };
  return {
    fleet: { ...fleet, nodes, proposals: [] },
    exposure: {
      vulnerabilities: [{ ...exposure.vulnerabilities[0], ...open }],
      workloads: { [`shop/${owners.at(-1)}`]: { exposed: 1, unknown: 0 } },
      warnings: [`2 notifications undelivered: ${MARKUP}`],
    },
  };
}

/** Serves the page's files and the views. While `failure` holds a status, the API answers with it. */
async function serve(t) {
  const server = { views: views(), acts: [], failure: null, stream: null };
  // The page reconnects at each link, so a view may be sent to a stream that it has left.
  const current = { ...server.views };
  server.send = (event, data) => {
    current[event] = data;
    server.stream.write(`:\n\nevent: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
  };
  const http = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url, server.url);
    if (!pathname.startsWith("/v1/")) {
      const file = pathname === "/" ? "/dashboard/index.html" : pathname;
      response.setHeader("content-type", TYPES[file.split(".").pop()]);
      return response.end(await readFile(new URL(`../..${file}`, import.meta.url)));
    }
    if (pathname === "/v1/acts") server.acts.push(await json(request));
    const failure = request.headers.authorization === "Bearer secret" ? server.failure : 401;
    if (failure) return response.writeHead(failure).end(JSON.stringify({ message: `failure ${failure}` }));
    if (pathname === "/v1/proposals/web-0") {
      const sections = [{ title: "What you confirm", rows: [{ basis: "assumed", text: MARKUP }] }];
      return response.end(JSON.stringify({ title: "update 0", sections, diff: `-${LONG}\n+${MARKUP}` }));
    }
    if (pathname !== "/v1/events") {
      const may = ["pause", "call-off", "roll-back"];
      return response.end(JSON.stringify({ name: "otto", roles: ["operator"], may }));
    }
    server.stream = response;
    for (const [event, data] of Object.entries(current)) {
      if (event !== "rollout" || searchParams.has(event)) server.send(event, data);
    }
  }).listen(0, "127.0.0.1");
  await once(http, "listening");
  const keepAlive = setInterval(() => server.stream?.write(":\n\n"), 1000);
  t.after(() => {
    clearInterval(keepAlive);
    http.close().closeAllConnections();
  });
  return Object.assign(server, { url: `http://127.0.0.1:${http.address().port}` });
}

test("the page before a scripted server", async (t) => {
  const server = await serve(t);
  const { page, errors } = await open(t);
  const nodes = region(page, "Nodes");
  const enter = async (token) => {
    await page.getByLabel("Token").fill(token);
    await button(page, "Log in").click();
  };

  await t.test("a wrong token is explained, and a right one logs in", async () => {
    await page.goto(server.url);
    await enter("“secret”");
    await sees(page, "not a token");
    await enter("wrong");
    await sees(page, "failure 401");
    await inspect(page, "login");
    await enter(" secret ");
    await sees(page, "5,000 of 5,000 online");
  });

  await t.test("an open vulnerability is shown with its reason", async () => {
    await sees(region(page, "Exposure"), /^Open$/);
    await sees(region(page, "Exposure"), MARKUP);
    await sees(region(page, "Not checked"), MARKUP);
    assert.equal(await page.locator("main img, main b").count(), 0);
  });

  await t.test("findings have their severity and next command, and fit into 1,280 pixels", async () => {
    const exposure = region(page, "Exposure");
    for (const text of [/^Critical$/, /^suture approve long/, "Go: 4,321 advisories", "distribution: 312"]) {
      await sees(exposure, text);
    }
    assert.equal(await exposure.getByRole("rowheader").count(), 1);
    await sees(region(page, "Accepted"), "CVE-2026-0002");
    await sees(region(page, "Not affected"), "CVE-2026-0003: only on Windows");
    await sees(nodes, "ensemble");
    await page.setViewportSize({ width: 1280, height: 900 });
    assert.ok(await exposure.getByRole("group").evaluate((box) => box.scrollWidth <= box.clientWidth));
    await inspect(page, "findings");
  });

  await t.test("a waiting proposal leads to its page, whose text stays text", async () => {
    await sees(region(page, "Waiting"), "For a reviewer other than ann");
    await sees(region(page, "Rolling out"), "stage 2");
    await region(page, "Waiting").getByRole("link", { name: "update 0" }).click();
    await sees(region(page, "What you confirm"), /^Assumed$/);
    await sees(region(page, "Source change"), MARKUP);
    await inspect(page, "proposal");
    assert.equal(await page.locator("main img, main b").count(), 0);
    await visit(page, "Fleet");
  });

  await t.test("pods are grouped by workload, the open one first, and 500 fit on a short page", async () => {
    const workloads = region(page, "Workloads");
    for (const [owners, replicas] of [
      [2, 3],
      [25, 20],
    ]) {
      const open = `shop/app-${owners + 9}`;
      for (const event of Object.entries(cluster(owners, replicas))) server.send(...event);
      await sees(workloads.getByRole("row").nth(1), open);
      await sees(workloads.getByRole("row").nth(1), "1 open");
      await sees(region(page, "Exposure"), `${open} (app)`);
      assert.ok((await page.evaluate(() => document.documentElement.scrollHeight)) < 2600);
      await button(workloads, open).click();
      await sees(workloads, `app-${owners + 9}-0/main`);
      await inspect(page, `pods-${owners * replicas}`);
      await button(workloads, open).click();
    }
    await sees(workloads.getByRole("row").nth(2), "20, 1 silent");
    await sees(region(page, "Warnings"), MARKUP);
    assert.doesNotMatch(await nodes.innerText(), /shop/);
    await button(workloads, "Next").click();
    await sees(workloads, "16 to 25 of 25");
    await page.getByLabel("Filter workloads").fill("app-34-17/ container=proxy");
    await button(workloads, "shop/app-34").click();
    await sees(workloads, "app-34-17/proxy");
    assert.equal(await workloads.getByRole("listitem").count(), 1);
    await region(page, "Exposure").locator("summary").click();
    server.send("fleet", cluster(25, 21).fleet);
    await sees(workloads, /^21$/);
    assert.ok(await region(page, "Exposure").getByText("is the reason").isVisible());
    for (const event of ["fleet", "exposure"]) server.send(event, server.views[event]);
    await workloads.waitFor({ state: "detached" });
    assert.equal(await page.locator("main img, main b").count(), 0);
  });

  await t.test("5,000 nodes come in pages, and the one in trouble comes first", async () => {
    await button(nodes, "Next").click();
    await sees(nodes, "26 to 50 of 5,000");
    await visit(page, "large");
    await sees(page, "unavailable: web-4321");
    await sees(nodes.getByRole("row").nth(1), MARKUP);
    assert.ok((await page.locator("*").count()) < 1000);
    assert.equal(await page.locator("main img, main b").count(), 0);
    await inspect(page, "large");
  });

  await t.test("typing goes on through an update", async () => {
    await page.getByLabel("Filter").fill("web-499");
    server.send("rollout", { ...server.views.rollout, state: "running", alarms: [], blockers: [] });
    await heading(page, "Running");
    assert.ok(await hasFocus(page.getByLabel("Filter")));
    await page.keyboard.type("7");
    await nodes.getByText("web-4990").waitFor({ state: "detached" });
    assert.deepEqual(await nodes.getByRole("rowheader").allTextContents(), ["web-4997"]);
  });

  await t.test("only the commands of the role are offered", async () => {
    assert.deepEqual(await page.locator("[data-command]").allTextContents(), ["Pause", "Roll back"]);
  });

  await t.test("an outage shows, and doubles neither an act nor a line of the log", async () => {
    server.failure = 503;
    server.stream.destroy();
    await sees(page, "Not live since");
    const dialog = await begin(page, "Roll back", "why not");
    await dialog.getByLabel("Stages").selectOption("2");
    await button(dialog, "Roll back").click();
    await sees(dialog, "failure 503");
    await inspect(page, "outage");
    server.views.log.push(line(9, "second"));
    server.failure = null;
    await button(dialog, "Roll back").click();
    await dialog.waitFor({ state: "hidden" });
    const command = { steer: { rollout: "large", request: { "roll-back": 2 } } };
    const act = { id: server.acts[0].id, reason: "why not", command };
    assert.deepEqual(server.acts, [act, act]);
    await sees(page, /^Live$/);
    await sees(region(page, "Log"), "second");
    assert.equal(await region(page, "Log").getByRole("listitem").count(), 2);
  });

  await t.test("a group and its activation are shown, and the activation can be called off", async () => {
    server.send("rollout", arming(server.views.rollout));
    await sees(region(page, "Activation"), "keys version 2 at height 1,200");
    await sees(region(page, "Group validators"), "val-6 has not caught up");
    assert.equal(await page.locator("main img, main b").count(), 0);
    await inspect(page, "arming");
    await steer(page, "Call off", "too slow");
    assert.deepEqual(server.acts.at(-1).command, { steer: { rollout: "large", request: "call-off" } });
  });

  await t.test("a full update speaks of updates and restarts", async () => {
    server.send("rollout", updating(server.views.rollout));
    await page.getByLabel("Filter").fill("");
    await sees(page, "1 of 3 updated");
    for (const state of [/^Updated$/, /^Updating$/, /^Not updated$/]) await sees(nodes, state);
    assert.doesNotMatch(await page.locator("main").innerText(), /patch/i);
    await inspect(page, "full-update");
    const dialog = await begin(page, "Roll back", "too slow");
    await sees(dialog, "their services restart in turn");
    await button(dialog, "Cancel").click();
  });

  await t.test("a revoked token leaves nothing behind", async () => {
    server.failure = 401;
    server.stream.destroy();
    await heading(page, "Log in");
    assert.equal(await page.evaluate(() => sessionStorage.length), 0);
    assert.doesNotMatch(await page.content(), /web-4/);
  });

  assert.deepEqual(
    errors.filter((error) => !error.startsWith("Failed to load resource")),
    [],
  );
});

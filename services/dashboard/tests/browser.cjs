// Uses the dashboard in headless Chromium, as a person would. The cluster has three nodes, and
// populate.sh has filled it. For an https URL, the cluster is secure, and only the login is checked,
// and TEXT is the dashboard's token.
//
// usage: node browser.cjs DBOS URL TEXT SCREENSHOT_FOLDER

const assert = require("node:assert/strict");
const { execFile, execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { chromium } = require("playwright-core");

const { address, capture, confirm, dbos, loaded, origin, press, region, sees } = require("./browsing.cjs");
const decisions = require("./decisions.cjs");

const [program, url, text, screenshots] = process.argv.slice(2);
const workflows = { database: "shop", schema: "dbos" };

/** Each page, its parameters, and texts that it must show. */
const PAGES = [
  ["cluster", {}, ["leader", "Statements per second", "schema change", "dead letters", "Uptime"]],
  ["node", { id: 1 }, ["Connections", "Committed", "Disk space"]],
  ["partition", { id: 0 }, ["follower", "Table sizes"]],
  ["activity", {}, ["sched.submit", "partition 3"]],
  ["procedure", { database: "dbos", name: "sched.submit" }, ["up to"]],
  ["jobs", {}, [text, "a worker that fits", "Ended per minute"]],
  ["job", { id: 1 }, [text, "exit 0"]],
  ["job", { id: 2 }, ["publish", "broken", "exit 3", text]],
  ["job", { id: 2, task: 2 }, ["broken", "State of the task"]],
  ["job", { id: 3 }, ["absent", text]],
  ["job", { id: 4, span: "week" }, ["Processors in use", "Not measured", "/dev/null", "sleep 1000"]],
  ["workers", { period: 3600 }, ["node-1", "succeeded"]],
  ["worker", { id: 1 }, ["ready", "Processors in use"]],
  ["services", {}, ["healthy", "30 2 1 1 *", "onerror"]],
  ["service", { name: "web" }, ["web-0"]],
  ["schedule", { name: "nightly" }, ["UTC"]],
  ["files", {}, [text, "in 4 files"]],
  ["files", { user: "dbos" }, [text, "8 B in 2 files"]],
  ["files", { user: "dbos", path: `/${text}/${text}`, content: "shown" }, [text, "Preview"]],
  ["files", { user: "dbos", path: "/docs/deep/b.bin", content: "shown" }, ["00 01 02 03 04"]],
  ["queues", {}, ["orders", "news", "reader"]],
  ["queue", { name: "orders" }, [text, "ready"]],
  ["queue", { name: "sub:reader" }, ["Lag", text]],
  ["letter", { name: "orders", id: 1 }, [text, "Payload"]],
  ["topic", { name: "news" }, [text, "reader"]],
  ["workflows", {}, [text, "paid"]],
  ["workflow", { ...workflows, id: text }, [text, "charge", "ValueError"]],
  ["provenance", {}, ["sched.job", "payload, headers"]],
  ["provenance", { node: `file:dbos:/${text}/${text}` }, [text, "user"]],
  ["branches", {}, ["trial", "rehearsal"]],
  ["branch", { name: "trial", user: "dbos", path: "/docs/a.txt" }, [text, "-abc", "queue orders"]],
  ["branch", { name: "rehearsal" }, ["table fresh", "the trunk has created it", "1 conflict"]],
  ["statements", {}, ["Lock waits", "Median"]],
  ["backups", {}, ["snapshot", "covered", /\d problems?/]],
  ["quotas", {}, ["capped", "connections", "cpus"]],
  ["sql", {}, [text, "Who used the processors"]],
];

async function everyPageShowsItsData(page) {
  const looks = [
    ["light", 1360],
    ["dark", 1360],
    ["light", 390],
  ];
  for (const [colorScheme, width] of looks) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 900 });
    for (const [index, [name, params, expected]] of PAGES.entries()) {
      await page.goto(address(name, params));
      for (const words of expected) await sees(page.locator("main"), words);
      await loaded(page);
      assert.deepEqual(await page.locator(".failure").allTextContents(), [], name);
      assert.equal(await page.locator("main img").count(), 0, `${name} has markup from the data`);
      assert.equal(await page.locator("html").getAttribute("data-theme"), colorScheme);
      const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
      assert.ok(overflow <= 0, `${name} is ${overflow} pixels too wide`);
      const file = path.join(screenshots, `${colorScheme}-${width}-${index}-${name}.png`);
      await page.screenshot({ path: file, fullPage: true });
    }
  }
  await page.setViewportSize({ width: 1360, height: 900 });
}

async function everyPanelOpensInTheConsole(page) {
  for (const [name, params] of PAGES.filter(([name]) => name !== "sql")) {
    await page.goto(address(name, params));
    await loaded(page);
    const links = page.getByRole("link", { name: "Open in console" });
    const count = await links.count();
    for (let index = 0; index < count; index++) {
      await page.goto(address(name, params));
      const [response] = await Promise.all([
        page.waitForResponse("**/api/console"),
        links.nth(index).click(),
      ]);
      assert.equal(response.status(), 200, `${name} ${index}: ${await response.text()}`);
      await page.locator('.result[aria-busy="false"]').waitFor();
    }
  }
}

async function aJobIsFollowedToItsEnd(page) {
  const gate = path.join(screenshots, "gate");
  fs.rmSync(gate, { force: true });
  const script = 'echo first; until [ -e "$0" ]; do sleep 0.1; done; echo sec"ond"';
  await page.goto(address("jobs"));
  const job = dbos("job", "submit", "--hold", "--job-name", "followed", "--", "sh", "-c", script, gate);
  await region(page, "Jobs").getByRole("link", { name: "followed" }).click();
  // The job starts while the dialog is open.
  await press(page, "Cancel job");
  dbos("job", "release", job);
  await sees(region(page, "Output"), "first");
  await press(page.getByRole("dialog"), "Cancel job");
  await sees(page, "the job has changed");
  await press(page, "Dismiss");
  await sees(region(page, "Details"), /^running$/);
  await confirm(page, page, "Cancel job");
  await sees(region(page, "Details"), /^cancelled$/);
  await press(page, "Retry job");
  await sees(region(page, "Output"), "attempt 2");
  fs.writeFileSync(gate, "");
  await sees(region(page, "Output"), "second");
  await sees(region(page, "Details"), /^succeeded$/);
}

async function longListsHavePages(page) {
  dbos("sql", "-c", `SELECT sched.submit(5, '{"command": ["true"]}') FROM generate_series(1, 52)`);
  await page.goto(address("jobs", { pool: 5 }));
  await press(region(page, "Jobs"), "Next");
  await sees(region(page, "Jobs"), "Page 2");
  assert.deepEqual(await region(page, "Jobs").locator("td:first-child").allInnerTexts(), [
    "2",
    "1",
  ]);
  await region(page, "Jobs").getByRole("link", { name: "1", exact: true }).click();
  await sees(page, "Details");
  await page.goBack();
  await sees(region(page, "Jobs"), "Page 2");
}

async function workflowsAreCancelledResumedAndForked(page) {
  await page.goto(address("workflow", { ...workflows, id: "waiting" }));
  await confirm(page, page, "Cancel workflow");
  await sees(region(page, "Details"), /^cancelled$/);
  await confirm(page, page, "Resume");
  await sees(region(page, "Details"), /^enqueued$/);
  await page.goto(address("workflow", { ...workflows, id: text }));
  await confirm(page, region(page, "Steps").getByRole("row", { name: "charge" }), "Fork from here");
  await sees(region(page, "Details"), "Forked from");
  await sees(region(page, "Steps"), "success");
  assert.equal(await region(page, "Steps").locator("tbody tr").count(), 1);
}

async function theConsoleWorksByKeyboard(page) {
  await page.goto(address("cluster"));
  await loaded(page);
  await page.keyboard.type("g9");
  const run = async (sql) => {
    await page.getByLabel("SQL", { exact: true }).fill(sql);
    await page.keyboard.press("Control+Enter");
  };
  const result = region(page, "Result");
  await run("CREATE TABLE typed (a int PRIMARY KEY)");
  await sees(result, "Allow writes");
  await page.getByLabel("Allow writes").press("Space");
  await run("CREATE TABLE typed (a int PRIMARY KEY)");
  await sees(result, "Done.");
  await page.getByLabel("Allow writes").press("Space");
  await run("SELECT n, n * n AS square, '=1+1' AS formula FROM generate_series(1, 300) n");
  await press(result, "Next");
  await sees(result, "Rows 201 to 300");
  await press(result, "Chart");
  await result.locator("canvas").waitFor();
  await press(result, "Table");
  const [download] = await Promise.all([
    page.waitForEvent("download"),
    press(result, "Download CSV"),
  ]);
  assert.match(fs.readFileSync(await download.path(), "utf8"), /\n300,90000,'=1\+1\n$/);
  await run("SELECT * FROM typed");
  await sees(result, "0 rows");
  await press(page, "Explain");
  await result.locator("pre").getByText("typed").waitFor();
  await sees(region(page, "History"), "generate_series");
}

async function theConsoleKeepsItsDatabaseAndMoment(page) {
  const [editor, result] = [page.getByLabel("SQL", { exact: true }), region(page, "Result")];
  await page.goto(address("sql"));
  await page.getByLabel("Allow writes").check();
  await page.getByLabel("Database").selectOption("shop");
  await page.getByLabel("Allow writes").and(page.locator(":not(:checked)")).waitFor();
  await editor.fill("SELECT 'in ' || current_database()");
  await page.getByRole("link", { name: "Jobs", exact: true }).click();
  await page.getByRole("link", { name: "SQL console" }).click();
  await press(page, "Run");
  await sees(result, "in shop");
  await editor.fill("SELECT pg_sleep(25)");
  await press(page, "Run");
  await press(page, "Why did tasks fail?");
  await sees(result, "exit 3");
  await editor.fill("SELECT pg_sleep(1)");
  await press(page, "Run");
  await press(page, "−10 s");
  await sees(result, "as of");
}

async function aLinkRunsNothingAndNeedsTheToken(page) {
  const stranger = await page.context().browser().newPage();
  await stranger.goto(address("job", { id: 3 }));
  await sees(stranger, "This view is read-only");
  assert.ok(await stranger.getByRole("button", { name: "Cancel job" }).isDisabled());
  await stranger.close();
  await page.goto(address("sql", { q: "SELECT 42" }));
  await page.reload();
  await sees(page, "Write one, or pick an example");
  assert.equal(await page.getByLabel("SQL", { exact: true }).inputValue(), "SELECT 42");
}

async function pagesShowAnEarlierMoment(page) {
  const at = new Date().toISOString();
  dbos("fs", "rm", "/docs/a.txt");
  await page.goto(address("files", { user: "dbos", path: "/docs/a.txt" }));
  await sees(page, "There is no such file");
  await page.goto(address("files", { user: "dbos", path: "/docs/a.txt", content: "shown", at }));
  await sees(region(page, "Preview"), /^abc$/);
  for (const [name, params] of PAGES) {
    await page.goto(address(name, { ...params, at }));
    await loaded(page);
    assert.deepEqual(await page.locator(".failure").allTextContents(), [], name);
  }
  await page.goto(address("jobs", { at: "2001-01-01T00:00:00Z" }));
  await sees(region(page, "Queue"), "72000");
  await press(page, "Back to live");
  await sees(region(page, "Queue"), "a worker that fits");
  await press(page, "−10 s");
  await page.waitForURL(/at=/);
}

async function theConsoleHighlightsAndCompletes(page) {
  await page.goto(address("sql"));
  const editor = page.getByLabel("SQL", { exact: true });
  await editor.clear();
  for (const [typed, choice] of [
    ["sel", "SELECT"],
    [" 1, '<img>' FROM worker_l", "sched.worker_list"],
    [" ORDER BY free_", "free_cpus"],
  ]) {
    await editor.pressSequentially(typed);
    await page.getByRole("option", { name: choice, selected: true }).waitFor();
    if (choice === "free_cpus") await page.getByText("The processors that no task has reserved.").waitFor();
    await capture(page, "completion");
    await editor.press("Tab");
  }
  const expected = "SELECT 1, '<img>' FROM sched.worker_list ORDER BY free_cpus";
  assert.equal(await editor.inputValue(), expected);
  assert.equal(await page.locator('[data-token="string"]').textContent(), "'<img>'");
}

async function aLockWaitIsEnded(page) {
  dbos("sql", "-c", "CREATE TABLE seats (id int PRIMARY KEY); INSERT INTO seats VALUES (1)");
  const script = `BEGIN ISOLATION LEVEL READ COMMITTED;
    SELECT * FROM seats WHERE id = 1 FOR UPDATE; SELECT pg_sleep(100)`;
  const start = () => new Promise((ended) => execFile(program, ["sql", "-c", script], ended));
  const clients = [start(), start()];
  await page.goto(address("statements", { text: "seats" }));
  await sees(region(page, "Lock waits"), "pg_sleep");
  await capture(page, "lock-wait");
  await confirm(page, region(page, "Lock waits"), "End blocker");
  await sees(page, "No statement waits");
  await page.reload();
  await confirm(page, region(page, "Running").getByRole("row", { name: "pg_sleep(100)" }), "Cancel");
  assert.ok((await Promise.all(clients)).every(Boolean));
  await region(page, "Fingerprints").getByRole("link", { name: "FOR UPDATE" }).click();
  await sees(region(page, "Plan"), "seats");
  await capture(page, "statement");
}

async function problemsAreFoundAndFixed(page) {
  const downloaded = async () => {
    const [file] = await Promise.all([page.waitForEvent("download"), press(page, "Download")]);
    return fs.readFileSync(await file.path(), "utf8");
  };
  dbos("service", "create", "crash", "--", "sh", "-c", 'echo "$0"; exit 7', text);
  await page.goto(address("service", { name: "crash" }));
  await sees(region(page, "Last exits"), "exit 7");
  await sees(region(page, "Output"), text);
  await capture(page, "crash");
  assert.ok((await downloaded()).startsWith(text));
  await page.getByRole("spinbutton").fill("99999999999");
  await sees(page, "enter 0 to 1000");
  await page.getByRole("spinbutton").fill("0");
  await page.keyboard.press("Enter");
  await press(page.getByRole("dialog"), "Scale");
  await sees(region(page, "State"), "0 of 0");
  await page.goto(address("worker", { id: 1 }));
  await confirm(page, page, "Drain");
  await press(page, "Resume");
  await sees(region(page, "State"), /^ready$/);
  await page.goto(address("queue", { name: "orders" }));
  await region(page, "Dead letters").getByRole("link", { name: "1", exact: true }).click();
  await sees(region(page, "Message"), text);
  await confirm(page, page, "Redrive");
  await sees(page, "There are no dead letters");
  await page.goto(address("files", { user: "dbos", path: "/docs/deep/b.bin" }));
  assert.equal(await downloaded(), "\x00\x01\x02\x03\x04");
}

async function aUserLogsInOverHttps(page) {
  dbos("sql", "-c", "CREATE USER ann PASSWORD 'right'");
  await page.goto(address("sql", { q: "SELECT 'I am ' || session_user" }));
  const logIn = async (password) => {
    await page.getByLabel("Role").fill("ann");
    await page.getByLabel("Password").fill(password);
    await press(page, "Log in");
  };
  await logIn("wrong");
  await sees(page, "authentication failed");
  await capture(page, "login");
  await logIn("right");
  await press(page, "Run");
  await sees(region(page, "Result"), "I am ann");
  await capture(page, "logged-in");
  for (const name of ["node", "activity", "statements", "cluster"]) {
    await page.goto(address(name, { id: 1 }));
    await sees(page, "Only members of the role pg_monitor");
    await loaded(page);
    assert.deepEqual(await page.locator(".failure").allTextContents(), [], name);
  }
  await capture(page, "not-a-monitor");
  dbos("job", "submit", "--", "true");
  for (const [name, params] of [["job", { id: 1 }], ["files", { user: "dbos" }]]) {
    await page.goto(address(name, params));
    await sees(page, "not permitted");
  }
  await sees(page.getByRole("group", { name: "Account" }), "ann");
  await press(page, "Log out");
  await page.getByLabel("Password").waitFor();
  const stored = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]));
  assert.doesNotMatch(stored, /session_user/);
  await page.goto(`${origin}/?token=${text}`);
  await sees(page.getByRole("group", { name: "Account" }), "dbos");
  await press(page, "Log out");
  await page.getByLabel("Password").waitFor();
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(localStorage)), /token/);
}

async function aFailoverIsSeenLive(page) {
  await page.goto(address("cluster"));
  const node = (id) => page.getByRole("article", { name: `Node ${id}` });
  const leaders = region(page, "Partitions").locator("td:nth-child(2)");
  const ledWithout = (id) =>
    leaders
      .filter({ hasText: new RegExp(`node ${id}|no leader`) })
      .first()
      .waitFor({ state: "detached" });
  await sees(leaders, "node 1");
  // The dashboard is connected to node 1.
  await confirm(page, node(1), "Kill");
  await sees(node(1), "down");
  await sees(region(page, "Events").locator("table"), /^failover$/);
  await ledWithout(1);
  await page.screenshot({ path: path.join(screenshots, "failover.png"), fullPage: true });
  await page.goto(address("node", { id: 1 }));
  await sees(region(page, "Throughput").locator("dd").first(), "–");
  await page.goto(address("cluster"));
  await press(node(1), "Restart");
  await sees(leaders, "node 1");
  await press(node(2), "Pause");
  await sees(node(2), "paused");
  await ledWithout(2);
  await sees(leaders, "node 1");
  await press(node(2), "Resume");
  await sees(node(2), "live");
}

async function main() {
  const executablePath = execFileSync("sh", ["-c", 'command -v "${DBOS_CHROMIUM:-chromium}"'], {
    encoding: "utf8",
  }).trim();
  const browser = await chromium.launch({ executablePath });
  try {
    const page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
    page.setDefaultTimeout(60_000);
    const problems = [];
    page.on("pageerror", (error) => problems.push(error.stack));
    page.on("dialog", (dialog) => problems.push(`a script opened a dialog: ${dialog.message()}`));
    page.on(
      "console",
      (message) => /Content Security Policy/.test(message.text()) && problems.push(message.text()),
    );
    page.on(
      "request",
      (request) => request.url().includes(origin) || problems.push(`request to ${request.url()}`),
    );
    await page.goto(url);
    await loaded(page);
    assert.ok(!page.url().includes("token"));
    const checks = [
      everyPageShowsItsData,
      everyPanelOpensInTheConsole,
      aJobIsFollowedToItsEnd,
      longListsHavePages,
      theConsoleWorksByKeyboard,
      theConsoleKeepsItsDatabaseAndMoment,
      aLinkRunsNothingAndNeedsTheToken,
      pagesShowAnEarlierMoment,
      workflowsAreCancelledResumedAndForked,
      theConsoleHighlightsAndCompletes,
      aLockWaitIsEnded,
      problemsAreFoundAndFixed,
      ...decisions.checks,
      aFailoverIsSeenLive,
      decisions.aClusterWithoutNodesIsRed,
    ];
    for (const check of url.startsWith("https:") ? [aUserLogsInOverHttps] : checks) {
      await check(page).catch(async (error) => {
        await page.screenshot({ path: path.join(screenshots, "failed.png"), fullPage: true });
        throw error;
      });
      assert.deepEqual(problems, [], check.name);
      console.log(`ok ${check.name}`);
    }
  } finally {
    await browser.close();
  }
}

fs.mkdirSync(screenshots, { recursive: true });
main().catch((error) => {
  console.error(error);
  process.exitCode = 1;
});

// The checks of browser.cjs that a page shows what a decision needs, and that a button acts on just that.

const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { address, capture, confirm, dbos, loaded, press, program, region, sees } = require("./browsing.cjs");

const sql = (statement, ...flags) => dbos("sql", "--csv", "-c", statement, ...flags);
const put = (file, input, ...flags) =>
  execFileSync(program, ["fs", "put", "--force", ...flags, "-", file], { input });
const button = (scope, name) => scope.getByRole("button", { name, exact: true });

async function search(scope, words) {
  await scope.getByLabel("Search", { exact: true }).fill(words);
  await scope.getByLabel("Search", { exact: true }).press("Enter");
}

async function aMergeAppliesOnlyWhatThePageHasShown(page) {
  sql(`CREATE TABLE price (id int PRIMARY KEY, cents int, unit text, notes text);
    INSERT INTO price VALUES (1, 10, 'kg', repeat('n', 3000));
    CREATE TABLE stock (id int PRIMARY KEY); INSERT INTO stock VALUES (1)`);
  dbos("branch", "create", "sale");
  sql("UPDATE price SET cents = 12, notes = notes || 'ew'", "--branch=sale");
  await page.goto(address("branch", { name: "sale" }));
  await sees(region(page, "Rows of public.price"), "2 unchanged columns");
  assert.deepEqual(await page.locator("mark").allTextContents(), ["10", "12", "", "ew"]);
  await capture(page, "changed-columns");
  await press(page, "Merge");
  sql("DELETE FROM stock", "--branch=sale");
  await press(page.getByRole("dialog"), "Merge");
  await sees(page, "has changed since the page showed it");
  await button(page, "Merge").waitFor({ state: "detached" });
  await press(page, "Show its changes");
  await confirm(page, region(page, "Tables").getByRole("row", { name: "public.stock" }), "Revert");
  await sees(page, "no longer changes public.stock");
  await confirm(page, page, "Merge");
  await sees(page, "branch sale merged");
  assert.equal(sql("SELECT cents, stock.id FROM price, stock"), "cents,id\n12,1");
  await page.goto(address("branch", { name: "sale" }));
  await sees(page, "There is no such branch");
  assert.equal(await button(page, "Merge").count(), 0);
}

async function aConflictIsResolved(page) {
  put("/menu", "soup\nfish\ncake\n");
  dbos("branch", "create", "spring");
  sql("UPDATE price SET cents = 20", "--branch=spring");
  put("/menu", "salad\nfish\ncake\n", "--branch=spring");
  sql("UPDATE price SET cents = 30");
  put("/menu", "soup\nfish\nfruit\n");
  await page.goto(address("branch", { name: "spring" }));
  await sees(page.locator("main > header"), "2 conflicts");
  await page.getByRole("link", { name: "Show the three texts" }).click();
  await sees(page.getByRole("group", { name: "On the trunk" }).locator("mark"), "fruit");
  await press(region(page, "Conflicts").getByRole("row", { name: "public.price" }), "Keep branch");
  await capture(page, "conflicts");
  await confirm(page, page, "Combine");
  await sees(page, "The trunk has changed nothing");
  await confirm(page, page, "Merge");
  await sees(page, "branch spring merged");
  assert.equal(sql("SELECT cents FROM price"), "cents\n20");
  assert.equal(dbos("fs", "cat", "/menu"), "salad\nfish\nfruit");
}

async function aButtonActsOnceAndAdmitsALostReply(page) {
  dbos("branch", "create", "spare");
  await page.goto(address("branches"));
  await page.getByRole("link", { name: "spare" }).click();
  await press(page, "Drop");
  await page.goBack();
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  await page.goForward();
  await page.route("**/api/actions", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await confirm(page, page, "Merge");
  await sees(page, "outcome unknown");
  await sees(page, "There is no such branch");
  await press(page, "Dismiss");

  await page.goto(address("sql", { q: "INSERT INTO stock SELECT max(id) + 1 FROM stock" }));
  await page.getByLabel("Allow writes").check();
  await button(page, "Run").hover();
  for (const clickCount of [1, 2]) {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
    await sees(region(page, "Result").and(page.locator('[aria-busy="false"]')), "Rows changed: 1.");
  }
  assert.equal(sql("SELECT count(*) FROM stock"), "count\n2");

  sql("UPDATE dbos.workflow_status SET status = 'PENDING' WHERE workflow_uuid = 'waiting'", "--database=shop");
  await page.goto(address("workflows"));
  await search(region(page, "Workflows"), "waitin");
  await page.getByRole("link", { name: "paid" }).waitFor({ state: "detached" });
  await page.getByRole("link", { name: "waiting" }).click();
  await sees(region(page, "Details"), /^running$/);
  assert.equal(await button(page, "Resume").count(), 0);
}

async function theConsoleReportsWhatHasHappened(page) {
  const [editor, result] = [page.getByLabel("SQL", { exact: true }), region(page, "Result")];
  const run = async (statement) => {
    await editor.fill(statement);
    await press(page, "Run");
  };
  await page.goto(address("sql"));
  await page.getByLabel("Allow writes").check();
  await run("begin; delete from stock; rollback;");
  await sees(result.getByRole("row", { name: "delete from stock" }), "rolled back");
  await capture(page, "script");
  await run("UPDATE stock SET id = id; SELECT n AS year, n - 2000 AS age FROM generate_series(2020, 2026) n");
  await sees(result.getByRole("row", { name: "UPDATE stock" }), "committed");
  const [file] = await Promise.all([page.waitForEvent("download"), press(result, "Download CSV")]);
  assert.match(fs.readFileSync(await file.path(), "utf8"), /2026,26\n$/);
  await press(result, "Chart");
  await result.locator(".u-over").hover();
  await sees(result.locator(".u-legend"), /^2023$/);
  await capture(page, "years");
  await press(result, "Table");
  await page.getByLabel("Allow writes").uncheck();
  await run("SELECT date '2030-01-01' + n AS day, n FROM generate_series(0, 364) n");
  await sees(result, "200+ rows");
  await press(result, "Chart");
  await sees(result, "365 rows");
  await press(result, "Table");

  await editor.fill("SELECT E'it\\'s', $1");
  await page.reload();
  await page.getByLabel("$1").waitFor();
  sql("CREATE DATABASE brief");
  sql("CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM stock");
  await page.getByLabel("Database").selectOption("brief");
  sql("DROP DATABASE brief WITH (FORCE)");
  await page.getByLabel("Database").locator("option:disabled").waitFor({ state: "attached" });
  assert.equal(await page.getByLabel("Database").inputValue(), "brief");
  await page.getByLabel("Database").selectOption("dbos");
  await sees(region(page, "Tables"), "public.totals");
}

async function aQuietWorkerShowsItsTasks(page) {
  const job = dbos("job", "submit", "--job-name", "buried", "--", "true");
  dbos("job", "wait", job);
  const worker = sql(`SELECT worker_id FROM sched.attempt WHERE pool = 0 AND job_id = ${job}`).split("\n")[1];
  sql(`INSERT INTO sched.attempt (pool, job_id, task_index, attempt, user_name, worker_id, cpus,
                                  started_at, finished_at, cause, exit_code)
       SELECT 0, 9999, n, 1, 'dbos', 99, 1, now(), now(), 'exit', 0 FROM generate_series(1, 20000) n`);
  await page.goto(address("worker", { id: worker }));
  await region(page, "Timeline").getByTitle(`job ${job} (buried)`).waitFor({ state: "attached" });
  sql("DELETE FROM sched.attempt WHERE pool = 0 AND job_id = 9999");
}

async function oneRowOfManyIsFound(page) {
  const job = dbos("job", "submit", "--array", "1-120", "--", "sh", "-c", "[ $DBOS_TASK_INDEX != 111 ]");
  spawnSync(program, ["job", "wait", job]);
  await page.goto(address("jobs"));
  await page.locator(`a[href*="id=${job}&state=failed"]`).click();
  await sees(region(page, "Attempts"), "task 111");
  assert.equal(await region(page, "Attempts").locator("tbody tr").count(), 1);
  await capture(page, "failed-task");

  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "many"));
  for (let number = 100; number < 220; number++) fs.writeFileSync(path.join(folder, `f${number}`), "x");
  dbos("fs", "put", "-r", folder, "/many");
  fs.rmSync(folder, { recursive: true });
  await page.goto(address("files", { user: "dbos", path: "/many" }));
  await search(region(page, "Entries"), "217");
  const previews = [];
  page.on("request", (request) => request.url().endsWith("files/preview") && previews.push(request));
  const polled = () => page.waitForResponse("**/files/show");
  await page.getByRole("link", { name: "f217" }).click();
  await page.getByRole("link", { name: "Show the content" }).waitFor();
  assert.equal(previews.length, 0);
  await page.getByRole("link", { name: "Show the content" }).click();
  for (let round = 0; round < 3; round++) await polled();
  assert.equal(previews.length, 1);
}

async function aPageTellsWhatTheCommandTells(page) {
  dbos("service", "create", "broken", "--scale-by", "SELECT 1/0", "--", "sleep", "1000");
  await page.goto(address("services"));
  await sees(region(page, "Services").getByRole("row", { name: "broken" }), "division by zero");
  dbos("service", "rm", "broken");

  const store = sql("SELECT store FROM dbos_backup.watched").split("\n")[1];
  const files = fs.readdirSync(path.join(store, "chunks"), { recursive: true, withFileTypes: true });
  const chunk = files.find((entry) => entry.isFile());
  fs.rmSync(path.join(chunk.parentPath, chunk.name));
  assert.notEqual(spawnSync(program, ["backup", "verify", store]).status, 0);
  await page.goto(address("backups"));
  for (const name of ["Stores", "Restorable times", "Backups"]) await sees(region(page, name), /^damaged$/);
  await capture(page, "damaged-backup");

  dbos("job", "submit", "--hold", "--job-name", "training", "--resource", "gpu=2", "--", "true");
  await page.goto(address("jobs", { "find.jobs-queue": "training" }));
  await sees(region(page, "Queue"), "dbos job release");
  await sees(region(page, "Queue"), "gpu=2");

  for (const [node, label, expected] of [
    ["job:2", "Open the job", "Job 2: report"],
    ["/menu", "Open the file", "Attributes"],
    ["message:topic:news/1", "Open the topic", "Retained"],
  ]) {
    await page.goto(address("provenance", { node }));
    await page.getByRole("link", { name: label }).click();
    await sees(page.locator("main"), expected);
  }
}

async function aClusterWithoutNodesIsRed(page) {
  await page.goto(address("jobs"));
  await loaded(page);
  for (const node of ["1", "2", "3"]) dbos("cluster", "kill", node);
  await sees(page.locator(".badge.bad"), "Cluster unreachable");
  await sees(page.locator(".badge.bad"), "problems unknown");
  await sees(region(page, "Jobs"), "Unreachable");
  await capture(page, "unreachable");
}

module.exports = {
  aClusterWithoutNodesIsRed,
  checks: [
    aMergeAppliesOnlyWhatThePageHasShown,
    aConflictIsResolved,
    aButtonActsOnceAndAdmitsALostReply,
    theConsoleReportsWhatHasHappened,
    aQuietWorkerShowsItsTasks,
    oneRowOfManyIsFound,
    aPageTellsWhatTheCommandTells,
  ],
};

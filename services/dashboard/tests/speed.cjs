// Measures the dashboard on a cluster that scripts/dashboard-speed.sh has started.
//
// usage: node speed.cjs pages|cost DBOS URL

const { execFile, execFileSync } = require("node:child_process");
const { promisify } = require("node:util");
const { chromium } = require("playwright-core");

const [mode, program, url] = process.argv.slice(2);
const ROUNDS = 5;
const PAGES = [
  "cluster",
  "activity",
  "jobs",
  "jobs?state=failed",
  "jobs?name=absent",
  "job?id=500000",
  "workers",
  "services",
  "files",
  "files?user=dbos",
  "files?user=dbos&path=/d500",
  "queues",
  "workflows",
  "sql",
];

function summary(values, digits) {
  const sorted = values.toSorted((a, b) => a - b).map((value) => value.toFixed(digits));
  return `${sorted[ROUNDS >> 1]} [${sorted[0]} to ${sorted.at(-1)}]`;
}

/** Returns the milliseconds until every panel of the page shows its data. */
async function open(page, name) {
  const elapsed = await page.evaluate(async (hash) => {
    const start = performance.now();
    location.hash = hash;
    do await new Promise((resolve) => setTimeout(resolve, 10));
    while (document.querySelector(".loading") || !document.querySelector(".panel"));
    await new Promise(requestAnimationFrame);
    return performance.now() - start;
  }, `#/${name}`);
  const errors = await page.locator(".failure").allTextContents();
  if (errors.length > 0) throw new Error(`${name}: ${errors}`);
  return elapsed;
}

async function measurePages(page) {
  await page.goto(`${url}#/none`);
  await page.locator("main").waitFor();
  for (const name of PAGES) {
    const times = [];
    for (let round = 0; round < ROUNDS; round++) {
      times.push(await open(page, name));
      await page.evaluate(() => (location.hash = "#/none"));
      await page.getByText("There is no such page").waitFor();
    }
    console.log(`${name}: ${summary(times, 0)} ms`);
  }
}

async function rate() {
  const flags = ["bench", "sched", "--in-flight", "64", "--duration", "8s", "--json"];
  return JSON.parse((await promisify(execFile)(program, flags)).stdout).throughput_per_s;
}

async function measureCost(page) {
  const ratios = [];
  await rate();
  for (let round = 0; round < ROUNDS; round++) {
    const rates = {};
    for (const state of round % 2 ? ["open", "closed"] : ["closed", "open"]) {
      await page.goto(state === "open" ? url : "about:blank");
      await page.waitForTimeout(2000);
      rates[state] = await rate();
    }
    ratios.push(rates.open / rates.closed);
    console.log(`closed ${rates.closed.toFixed(0)}, open ${rates.open.toFixed(0)} tasks/s`);
  }
  console.log(`with the Cluster page open: ${summary(ratios, 3)} of the rate without`);
}

async function main() {
  const find = 'command -v "${DBOS_CHROMIUM:-chromium}"';
  const executablePath = execFileSync("sh", ["-c", find], { encoding: "utf8" }).trim();
  const browser = await chromium.launch({ executablePath });
  try {
    await (mode === "pages" ? measurePages : measureCost)(await browser.newPage());
  } finally {
    await browser.close();
  }
}

main().catch((error) => {
  console.error(error);
  process.exitCode = 1;
});

// Drives Chromium for the figures `dashboard` and `dashboard-cost` of paper-repro.
//
// usage: node speed.cjs pages CHROMIUM URL PAGE...      print each page's milliseconds as JSON
//        node speed.cjs beside CHROMIUM URL COMMAND...  run the command while the URL is open

const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { chromium } = require("playwright-core");

const [mode, executablePath, url, ...words] = process.argv.slice(2);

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
  const times = [];
  for (const name of words) {
    times.push(await open(page, name));
    await page.evaluate(() => (location.hash = "#/none"));
    await page.getByText("There is no such page").waitFor();
  }
  return JSON.stringify(times);
}

async function runBeside(page) {
  await page.goto(url);
  await page.waitForTimeout(2000);
  return (await promisify(execFile)(words[0], words.slice(1))).stdout;
}

async function main() {
  const browser = await chromium.launch({ executablePath });
  try {
    console.log(await (mode === "pages" ? measurePages : runBeside)(await browser.newPage()));
  } finally {
    await browser.close();
  }
}

main().catch((error) => {
  console.error(error);
  process.exitCode = 1;
});

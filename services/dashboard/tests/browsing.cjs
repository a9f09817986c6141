// What the checks of browser.cjs share.

const { execFileSync } = require("node:child_process");
const path = require("node:path");

const [program, url, , screenshots] = process.argv.slice(2);
const origin = new URL(url).origin;

const dbos = (...args) => execFileSync(program, args, { encoding: "utf8" }).trim();
const address = (name, params = {}) => `${origin}/#/${name}?${new URLSearchParams(params)}`;
const region = (page, name) => page.getByRole("region", { name, exact: true });
const sees = (scope, words) => scope.getByText(words).filter({ visible: true }).first().waitFor();
const press = (scope, name) => scope.getByRole("button", { name, exact: true }).first().click();

const capture = (page, name) => page.screenshot({ path: path.join(screenshots, `${name}.png`) });

async function confirm(page, scope, name) {
  await press(scope, name);
  await press(page.getByRole("dialog"), name);
}

async function loaded(page) {
  await page.waitForFunction(
    () => document.querySelector(".panel") && !document.querySelector(".loading"),
  );
}

module.exports = { address, capture, confirm, dbos, loaded, origin, press, program, region, sees };

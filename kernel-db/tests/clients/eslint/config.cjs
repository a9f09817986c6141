// ESLint's recommended rules, for Node.js scripts and for the dashboard's pages. NODE_PATH names
// the folder with the packages.

const js = require("@eslint/js");
const { browser } = require("globals");

const globals = Object.fromEntries(
  Object.getOwnPropertyNames(globalThis).map((name) => [name, "readonly"]),
);

module.exports = [
  { ignores: ["services/dashboard/web/vendor"] },
  js.configs.recommended,
  { languageOptions: { globals } },
  { files: ["services/dashboard/**"], languageOptions: { globals: { ...browser, uPlot: "readonly" } } },
];

// ESLint's recommended rules, for Node.js scripts. NODE_PATH names the folder with the packages.

const js = require("@eslint/js");

const globals = Object.fromEntries(
  Object.getOwnPropertyNames(globalThis).map((name) => [name, "readonly"]),
);

module.exports = [js.configs.recommended, { languageOptions: { globals } }];

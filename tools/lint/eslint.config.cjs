// What ESLint checks: the recommended rules for JavaScript and TypeScript. The test page_types checks the types.
// SPDX-License-Identifier: Apache-2.0
const javascript = require("@eslint/js");
const globals = require("globals");
const typescript = require("typescript-eslint");

const inBrowser = ["web/src/**", "tools/docs/theme/**"];

module.exports = [
  { files: ["**/*.jsx"], languageOptions: { parserOptions: { ecmaFeatures: { jsx: true } } } },
  { files: ["**/!(*.*)"] }, // scripts without an ending
  javascript.configs.recommended,
  ...typescript.configs.recommended.map((part) => ({ ...part, files: ["**/*.{ts,tsx,mts,cts}"] })),
  { files: inBrowser, languageOptions: { globals: globals.browser } },
  { ignores: inBrowser, languageOptions: { globals: globals.node } },
];

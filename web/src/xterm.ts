// The terminal's library. It is larger than the rest of the page, so it is bundled apart and loaded on demand.
// SPDX-License-Identifier: Apache-2.0
import "@xterm/xterm/css/xterm.css";

export { FitAddon } from "@xterm/addon-fit";
export { Terminal } from "@xterm/xterm";

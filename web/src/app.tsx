// The page's entry point.
// SPDX-License-Identifier: Apache-2.0
import { render } from "preact";
import "uplot/dist/uPlot.min.css";

document.body.replaceChildren();
render(<h1>skep</h1>, document.body);

"""Draws the results of bench_scale.py over the number of nodes, as SVG.

Both axes are logarithmic, and all panels have the same scale. So a cost that is proportional to the cluster has the
same slope everywhere, and one that doesn't depend on it is flat. A phase that has missed its deadline has no point.

SPDX-License-Identifier: Apache-2.0
"""
import math

# (title, phase, figure)
PANELS = [("deploy: CPU, s", "deploy", "cpu_s"), ("deploy: peak memory, MB", "deploy", "peak_MB"),
          ("deploy: longest own stall, ms", "deploy", "own_ms"), ("idle: cores", "idle", "cores"),
          ("a task fails: CPU, ms", "task_fails", "event_cpu_ms"), ("a node dies: CPU, ms", "node_dies", "event_cpu_ms"),
          ("an update's step: CPU, ms", "update", "event_cpu_ms"), ("failover: all replaced, s", "failover", "replaced_s")]
COLUMNS, WIDTH, HEIGHT = 4, 210, 180
DECADE = 40  # its height


def short(value):
    """Three digits, and no exponent for a large number."""
    return value if isinstance(value, str) else f"{value:.0f}" if abs(value) >= 100 else f"{value:.3g}"


def panel(title, values, sizes):
    """`values` are by number of nodes."""
    yield f'<text x="105" y="18" font-weight="bold">{title}</text><path d="M15 150H195" stroke="#999"/>'
    points = []
    for nodes, value in values.items():
        x = round(35 + 140 * math.log(nodes / sizes[0]) / (math.log(sizes[-1] / sizes[0]) or 1))
        y = round(140 - DECADE * math.log10(value / min(values.values())))
        points.append(f"{x},{y}")
        yield (f'<circle cx="{x}" cy="{y}" r="3" fill="#b45309"/><text x="{x}" y="{y - 9}">{short(value)}</text>'
               f'<text x="{x}" y="164" fill="#666" font-size="10">{nodes} nodes</text>')
    yield f'<polyline points="{" ".join(points)}" fill="none" stroke="#b45309"/>'


def draw(figures):
    """`figures[nodes][phase]` is a line of the benchmark."""
    sizes = sorted(nodes for nodes in figures if "deploy" in figures[nodes])
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{COLUMNS * WIDTH}" height="{2 * HEIGHT}" '
             'font-family="sans-serif" font-size="12" text-anchor="middle"><rect width="100%" height="100%" fill="#fff"/>']
    for index, (title, phase, name) in enumerate(PANELS):
        lines = {nodes: figures[nodes].get(phase, {}) for nodes in sizes}
        values = {nodes: line[name] for nodes, line in lines.items() if line.get(name, 0) > 0 and "MISSED" not in line}
        parts += [f'<g transform="translate({index % COLUMNS * WIDTH} {index // COLUMNS * HEIGHT})">',
                  *panel(title, values, sizes), "</g>"]
    return "\n".join(parts) + "\n</svg>\n"

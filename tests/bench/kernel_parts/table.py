# SPDX-License-Identifier: MIT
"""What tests/bench/kernel prints."""
from compare_parts import report


def table(found):
    """Everything that the guest's processors did is in the CPU time: fio, the kernel and the servers."""
    lines = []
    for result in found["results"]:
        lines += ["", report.title(result), f"  {'':12}{'IOPS':>9}{'MB/s':>8}{'p50 us':>9}{'p99 us':>9}{'CPU s/100k':>12}{'switches':>10}"
                  f"{'spread':>8}{'x ' + found['against']:>12}"]
        for peer, runs in result["peers"].items():
            m = runs["median"]
            if m is None:
                lines.append(f"  {peer:12}failed")
                continue
            cells = [report.number(m[key], digits) for key, digits in
                     (("iops", 1), ("mb_per_s", 3), ("p50_us", 1), ("p99_us", 1), ("machine_cpu_s_per_100k", 1), ("switches", 2))]
            lines.append(f"  {peer:12}" + "".join(f"{c:>{w}}" for c, w in zip(cells, (9, 8, 9, 9, 12, 10))) +
                         f"{m['spread_percent']:>6.0f} %{report.number(m['ratio']) if m['ratio'] else '-':>12}")
    return "\n".join(lines[1:] + ["", "How they run:"] +
                     [f"  {p['name']:12}{p['title']}; {p['polling']}; cache: {p['cache']}" for p in found["peers"]])

# SPDX-License-Identifier: MIT
"""Judges metrics with the shipped alert rules and Prometheus's own tool."""
import json
import pathlib
import subprocess
from collections.abc import Iterable

import yaml

from lib.env import ROOT

RULES = pathlib.Path(ROOT, "deploy", "monitoring", "prometheus-rules.yml")


def firing_among(directory: pathlib.Path, subject: str, metrics: Iterable[str], *alerts: str,
                 before: Iterable[str] = ()) -> None:
    """Of the rules whose name or expression has `subject`, only `alerts` fire after ten minutes of these samples.

    `before` has the samples of the first minute, if they differ.
    """
    names = [rule["alert"] for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]
             if any(part in rule["alert"] + rule["expr"] for part in subject.split("|"))]
    assert set(alerts) <= set(names)
    first = dict(line.rsplit(" ", 1) for line in before)
    series = [{"series": name, "values": f"{first.get(name, value)} {value}+0x9"}
              for name, value in (line.rsplit(" ", 1) for line in metrics)]
    checks = [{"expr": f'count(ALERTS{{alertname="{name}",alertstate="firing"}})', "eval_time": "10m",
               "exp_samples": [{"labels": "{}", "value": 1}] if name in alerts else []} for name in names]
    path = directory / "rules-test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [
        {"interval": "1m", "input_series": series, "promql_expr_test": checks}]}))
    subprocess.run(["promtool", "test", "rules", path], check=True, timeout=120)

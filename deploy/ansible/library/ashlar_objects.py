#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Ansible module: creates the planned objects that the cluster lacks. It changes only the sealing of pools."""
import json
from typing import Any

from ansible.module_utils.basic import AnsibleModule

FLAGS = ("--force", "--zero-padding")  # options that take no value


def ashlar(module: Any, *words: str) -> Any:
    status, output, errors = module.run_command(["ashlar", *words, "--json", "--timeout", "5m"])
    if status:
        module.fail_json(msg=f"ashlar {' '.join(words)}: {errors.strip()}")
    return json.loads(output)


def options(values: dict[str, Any]) -> list[str]:
    """YAML reads a bare `off` as false. Only a flag says that by its absence."""
    words = []
    for name, value in values.items():
        option = f"--{name.replace('_', '-')}"
        value = ",".join(map(str, value)) if isinstance(value, list) else value
        if value is True:
            words.append(option)
        elif value != "" and not (value is False and option in FLAGS):
            words.append(f"{option}={'off' if value is False else value}")
    return words


def sealing_command(wanted: dict[str, Any], pools: list[dict[str, Any]]) -> list[str]:
    """Empty if the pool has these settings. YAML reads a bare `off` as false."""
    key, settings = wanted["key"], dict(wanted["settings"])
    pool: dict[str, Any] = next((row for row in pools if key.items() <= row.items()), {})
    force = settings.pop("force", False)
    changes = {name.removesuffix("_seconds"): value or "off" for name, value in settings.items()
               if str(value or "off") != str(pool.get(name) or "off")}
    return ["pool", "set", key["name"], *options(changes | {"protection_domain": key["protection_domain"],
                                                            "force": force})] if changes else []


def main() -> None:
    module = AnsibleModule({"objects": {"type": "list", "required": True},
                            "aliases": {"type": "dict", "required": True}}, supports_check_mode=True)
    existing: dict[str, list[dict[str, Any]]] = {}
    listed: dict[str, list[dict[str, Any]]] = {}
    commands = []
    for wanted in module.params["objects"]:
        noun, key, fixed = wanted["noun"], wanted["key"], wanted.get("fixed", {})
        if noun == "sealing":
            command = sealing_command(wanted, listed["pool"])
            if command and command not in commands:
                commands.append(command)
            continue
        if noun not in existing:
            listing = ashlar(module, noun, wanted.get("list", "list"))
            listed[noun] = next(rows for rows in listing.values() if isinstance(rows, list))
            existing[noun] = list(listed[noun])
        aliases = module.params["aliases"][wanted["host"]][key["path"]] if "path" in key else []
        keys = [key, *(key | {"path": path} for path in aliases)]
        found = next((row for row in existing[noun] if any(one.items() <= row.items() for one in keys)), None)
        if noun == "mdm" and not (found and found["site"]):  # members are added elsewhere, without a site
            commands.append(["mdm", "set-site", key["name"], *options(fixed)])
            continue
        if found is None:
            existing[noun].append(key | fixed)
            commands.append([noun, wanted.get("add", "add"), *options(key | fixed | wanted.get("initial", {}))])
            continue
        for field, value in fixed.items():
            if found[field] != value:
                module.fail_json(msg=f"{noun} {' '.join(key.values())} has {field} {found[field]!r}, but the inventory "
                                     f"says {value!r}; correct the inventory, or change the cluster with the CLI first")
    if not module.check_mode:
        for command in commands:
            ashlar(module, *command)
    module.exit_json(changed=bool(commands), existing=listed,
                     commands=[" ".join(command) for command in commands])


if __name__ == "__main__":
    main()

#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Ansible module: sets the policy for encryption in transit. It leaves the settings that are not given."""
import json
from typing import Any

from ansible.module_utils.basic import AnsibleModule

BEFORE_UPGRADE = {"policy": "off", "trust_rdma": False, "exceptions": []}


def ashlar(module: Any, *words: str) -> Any:
    status, output, errors = module.run_command(["ashlar", *words, "--json", "--timeout", "5m"])
    if status:
        module.fail_json(msg=f"ashlar {' '.join(words)}: {errors.strip()}")
    return json.loads(output)


def changes(wanted: dict[str, Any], found: dict[str, Any]) -> list[str]:
    """One command makes them all, so that a client has its exception when the policy takes effect."""
    words = []
    if wanted["policy"] not in (None, found["policy"]):
        words.append(wanted["policy"])
    if wanted["trust_rdma"] not in (None, found["trust_rdma"]):
        words.append(f"--trust-rdma={'on' if wanted['trust_rdma'] else 'off'}")
    if wanted["exceptions"] is not None:
        words += [f"--except={name}" for name in wanted["exceptions"] if name not in found["exceptions"]]
        words += [f"--remove-exception={name}" for name in found["exceptions"] if name not in wanted["exceptions"]]
    return words


def main() -> None:
    module = AnsibleModule({"policy": {"choices": ["off", "preferred", "required"]}, "trust_rdma": {"type": "bool"},
                            "exceptions": {"type": "list", "elements": "str"}}, supports_check_mode=True)
    words = changes(module.params, ashlar(module, "security", "status").get("encryption") or BEFORE_UPGRADE)
    if words and not module.check_mode:
        ashlar(module, "security", "encrypt", *words)
    module.exit_json(changed=bool(words), arguments=words)


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: MIT
"""Each check of tidy.py finds what it is for, and nothing in a clean tree."""

import os
import tempfile
import unittest
import unittest.mock

from tidy import Tidy

MIT_C = "// SPDX-License-Identifier: MIT\n"
MIT_H = "/* SPDX-License-Identifier: MIT */\n#ifndef ASHLAR_X_H\n#define ASHLAR_X_H\n%s#endif\n"
EVENTS = "| event | what to do |\n| --- | --- |\n| %s | `NOTHING_MORE` |\n"
CLEAN = {
    "common/base/gate.h": MIT_H % "#define ASH_GATE_NEW ASH_GATE_AT_LEVEL(2)\n",
    "cli/gated.c": MIT_C + "int x = y && ash_gate_has(s, ASH_GATE_NEW) && z & ASH_GATE_OLD;\n",
    "common/base/err.h": MIT_H % "",
    "common/shared/crc.h": MIT_H.replace("MIT", "GPL-2.0-only OR MIT") % "",
    "proto/wire/wire.h": MIT_H.replace("MIT", "GPL-2.0-only OR MIT") % "",
    "sds/core/store_int.h": MIT_H % "",
    "sds/core/store.h": MIT_H % "",
    "sds/core/store.c": MIT_C + '#include "common/base/err.h"\n#include "sds/core/store_int.h"\n'
                        "/* open(path) */\nint x(void)\n{\n\treturn s->read(1) + ash_read(2);\n}\n",
    "mdm/core/control/control.h": MIT_H % "",
    "mdm/core/control/ctl.c": MIT_C + "void ctl_tick(void)\n{\n}\n",
    "mdm/core/control/hooks.h": MIT_H % "void drill_hook(void);\n",
    "mdm/core/control/drills/drills.h": MIT_H % "",
    "mdm/core/control/drills/drill.c": MIT_C + "void drill_hook(void)\n{\n}\nvoid drill_own(void)\n{\n}\n",
    "mdm/core/control/ledger/ledger.h": MIT_H % "",
    "mdm/core/request/svc.c": MIT_C + '#include "mdm/core/control/control.h"\nvoid *p = ctl_tick;\n'
                              '#include "mdm/core/control/ledger/ledger.h"\nvoid *q = drill_hook;\n',
    "mdm/core/table.c": MIT_C + '#include "mdm/core/control/drills/drills.h"\nvoid *r = drill_own;\n',
    "sdc/core/sdc.h": MIT_H % "",
    "mdm/core/event.c": MIT_C + 'int x = mdm_event("SDS_DOWN", "it is down") + strstr(path, "/dev/");\n',
    "tests/unit/a.h": MIT_H % "",
    "tests/unit/a.c": MIT_C + '#include "a.h"\n#include "sds/core/store_int.h"\n',
    "docs/reference/codes.md": EVENTS % "`SDS_DOWN`",
    "README.md": "# Text\n\n[errors](common/base/err.h)\n",
}


# (file, contents, what the only finding says)
CASES = [
    # the table
    ("common/base/a.c", MIT_C + '#include "sds/core/store.h"\n', "must not include"),
    ("sdc/core/a.c", MIT_C + '#include "sds/core/store.h"\n', "must not include"),
    ("sds/core/a.c", MIT_C + '#include "tests/unit/a.h"\n', "must not include"),
    ("simulate/a.c", MIT_C + '#include "sds/core/store.h"\n', "must not include"),
    ("cli/a.c", MIT_C + '#include "sds/core/store.h"\n', "must not include"),
    ("sds/core/a.c", MIT_C + '# include "../core/store.h"\n', "not a path from the root"),
    ("sds/core/a.c", MIT_C + '#include "store.h"\n', "not a path from the root"),
    ("sds/shell/a.c", MIT_C + '#include "sds/core/store_int.h"\n', "private"),
    ("elsewhere/a.c", MIT_C, "no room"),
    # layers
    ("mdm/core/state/a.c", MIT_C + '#include "mdm/core/control/control.h"\n', "higher layer"),
    ("mdm/core/state/a.c", MIT_C + "void y(void)\n{\n\tctl_tick();\n}\n", "uses ctl_tick"),
    ("sds/core/other/a.c", MIT_C, "no layer"),
    # features
    ("mdm/core/control/a.c", MIT_C + '#include "mdm/core/control/drills/drills.h"\n', "use the layer's hooks.h"),
    ("mdm/core/control/ledger/a.c", MIT_C + "void y(void)\n{\n\tdrill_own();\n}\n", "drill_own of the feature drills"),
    ("mdm/core/request/hooks.h", MIT_H % "void drill_own(void);\n", "does not use drill_own"),
    # calls
    ("sds/core/a.c", MIT_C + "int x(void)\n{\n\treturn open(p, 0);\n}\n", "pure room"),
    ("mdm/core/a.c", MIT_C + "int x(void)\n{\n\treturn time(NULL);\n}\n", "pure room"),
    ("sdc/core/a.c", MIT_C + "int x(void)\n{\n\tpthread_mutex_lock(m);\n}\n", "pure room"),
    ("sdc/core/a.c", MIT_C + "#include <pthread.h>\n", "pure room"),
    ("cli/a.c", MIT_C + "void x(void)\n{\n\tstrcpy(a, b);\n}\n", "strcpy"),
    ("tests/unit/b.c", MIT_C + "void x(void)\n{\n\tusleep (1);\n}\n", "usleep"),
    ("mdm/core/control/a.c", MIT_C + "void y(void)\n{\n\tsvc_propose(s);\n}\n", "use proposer_submit"),
    ("sds/core/repair/a.c", MIT_C + "void y(void)\n{\n\top_get(s);\n}\n", "use runner_start"),
    ("cli/a.c", MIT_C + "int x = s->features & ASH_GATE_NEW;\n", "not a mask"),
    ("cli/a.c", MIT_C + "int x = ASH_GATE_NEW | ASH_GATE_OLD;\n", "not a mask"),
    ("cli/a.c", MIT_C + "int x = FACT_CURRENT;\n", "derived only in"),
    # prose
    ("cli/a.c", MIT_C + 'int x = strstr(err->message, "pool");\n', "give it a cause"),
    ("cli/a.c", MIT_C + "int x = strncmp(f(dev->failure, 1), PHRASE, 3);\n", "give it a cause"),
    ("cli/a.c", MIT_C + 'int x = strstr(text, "is down");\n', "give it a cause"),
    ("mdm/core/state/reasons.c", MIT_C, "no longer searches"),
    # licences
    ("cli/a.c", "int x;\n", "no SPDX"),
    ("sdc-kmod/a.c", MIT_C, "must be GPL-2.0-only"),
    ("proto/wire/a.h", MIT_H % "", "must be GPL-2.0-only OR MIT"),
    ("deploy/tool", "#!/bin/sh\nexit 0\n", "no SPDX"),
    # form
    ("cli/a.c", MIT_C + "int x; \n", "white space"),
    ("cli/a.c", MIT_C + "int x;", "no line feed"),
    ("cli/a.c", MIT_C + "int x;\n\n", "empty line at the end"),
    ("cli/a.c", MIT_C + "int x;\n" * 900, "at most 900"),
    ("cli/a.c", MIT_C + "void x(void)\n{\n" + "\ty();\n" * 81 + "}\n", "function of 81 lines"),
    ("cli/a.h", "/* SPDX-License-Identifier: MIT */\n", "include guard"),
    ("tests/a.py", "# SPDX-License-Identifier: MIT\nif x:\n\ty()\n", "tab"),
    ("cli/a.c", b"// SPDX-License-Identifier: MIT\n// \xff\n", "UTF-8"),
    # words
    ("cli/a.c", MIT_C + "/* TO" + "DO: more */\n", "finish it"),
    ("docs/a.md", "Just for n" + "ow.\n", "finish it"),
    ("docs/a.md", "See /ro" + "ot/x.\n", "path of one machine"),
    ("cli/a.c", MIT_C + "/* see rule A" + "4 */\n", "say what it demands"),
    ("docs/a.md", "[gone](nowhere.md)\n", "no such file"),
    ("docs/internals/invariants.md", "Noticed by `test_that_is_gone`.\n", "no test test_that_is_gone"),
    ("docs/internals/invariants.md", "Asserted in `gone()`.\n", "no function gone"),
    ("docs/internals/invariants.md", "| `SEAL` | Overwrites wait. | none |\n", "SEAL names no assertion or checker"),
    ("docs/reference/codes.md", EVENTS % "`SDS_DOWN`, `DISK_EATEN`", "no event DISK_EATEN"),
    ("docs/reference/codes.md", EVENTS % "", "SDS_DOWN is not explained"),
]


def findings(extra):
    with tempfile.TemporaryDirectory() as root:
        for name, text in {**CLEAN, **extra}.items():
            path = os.path.join(root, name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb") as file:
                file.write(text if isinstance(text, bytes) else text.encode())
        return Tidy(root).run(with_format=False)


class TidyTest(unittest.TestCase):
    def test_clean_tree(self):
        self.assertEqual(findings({}), [])

    def test_a_missing_formatter_is_a_finding(self):
        with tempfile.TemporaryDirectory() as root:
            tidy = Tidy(root)
            with unittest.mock.patch.dict(os.environ, PATH=root):
                self.assertRegex("".join(tidy.run()), "clang-format.* not installed")

    def test_a_switch_needs_a_row(self) -> None:
        found = findings({"common/base/switches.h": MIT_H % '\tX(SEAL, "overwrites wait")\n',
                          "docs/internals/invariants.md": "`SEAL` is only mentioned.\n"})
        self.assertRegex("".join(found), "^docs/internals/invariants.md.* the switch SEAL has no row$")

    def test_finds(self):
        for name, text, says in CASES:
            with self.subTest(name=name, says=says):
                found = findings({name: text})
                self.assertEqual(len(found), 1, found)
                self.assertTrue(found[0].startswith(name) and says in found[0], found)


if __name__ == "__main__":
    unittest.main()

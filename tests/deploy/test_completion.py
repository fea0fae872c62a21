# SPDX-License-Identifier: MIT
"""bash completion, driven as bash drives it: the line and the cursor in, COMPREPLY out."""
import os
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True

from one_mdm import BIN, OneMdm

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SCRIPT = os.path.join(ROOT, "deploy", "bash-completion", "ashlar")

# What bash does at Tab: COMP_WORDS is the line cut at COMP_WORDBREAKS; here at blanks, ":" and "=".
DRIVER = r"""
source "$1"
COMP_LINE=$2 COMP_POINT=${#2}
COMP_WORDS=($(sed 's/[:=]/ & /g' <<<"$2"))
case $2 in *' ') COMP_WORDS+=('') ;; esac
COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
[ -z "$3" ] || COMP_WORDBREAKS=$3
_ashlar
printf '%s\n' "${COMPREPLY[@]}"
"""


def complete(line, mdm="127.0.0.1:1", breaks="", cwd=None, path=True):
    env = {**os.environ, "ASHLAR_MDM": mdm}
    if path:
        env["PATH"] = f"{BIN}:{env['PATH']}"
    p = subprocess.run(["bash", "--norc", "-c", DRIVER, "driver", SCRIPT, line, breaks], capture_output=True,
                       text=True, env=env, timeout=60, cwd=cwd)
    assert p.returncode == 0 and not p.stderr, f"{line!r}: exit {p.returncode}: {p.stderr}"
    return sorted(w for w in p.stdout.split("\n") if w)


class Words(unittest.TestCase):
    """What needs no system."""

    def test_objects(self):
        all_of_them = complete("ashlar ")
        for noun in ("status", "volume", "nbd", "help", "version", "fault-set"):
            self.assertIn(noun, all_of_them)
        self.assertEqual(complete("ashlar vol"), ["volume"])
        self.assertEqual(complete("ashlar --json --mdm 10.0.0.1:6611 vol"), ["volume"])
        self.assertEqual(complete("ashlar xyz"), [])

    def test_verbs(self):
        self.assertEqual(complete("ashlar mdm "), [
            "add", "add-address", "backup", "list", "recover", "recovery-key", "remove", "remove-address", "rename",
            "replace", "restore", "set-site", "show", "switch", "transfer"])
        self.assertEqual(complete("ashlar volume re"), ["rename", "resize"])
        self.assertEqual(complete("ashlar --timeout 5 volume cr"), ["create"])
        self.assertEqual(complete("ashlar fault-set e"), ["enter-maintenance", "exit-maintenance"])  # the longest

    def test_help(self):
        nouns = complete("ashlar help ")
        self.assertIn("volume", nouns)
        self.assertNotIn("help", nouns)
        self.assertEqual(complete("ashlar help vol"), ["volume"])
        self.assertEqual(complete("ashlar help volume re"), ["rename", "resize"])
        self.assertEqual(complete("ashlar help volume resize "), [])

    def test_an_object_without_verbs_has_options(self):
        options = complete("ashlar nbd ")
        for option in ("--volume", "--socket", "--read-only", "--mdm", "--help"):
            self.assertIn(option, options)
        self.assertNotIn("--json", options)
        self.assertIn("--json", complete("ashlar status "))

    def test_options(self):
        self.assertEqual(complete("ashlar volume create --"),
                         ["--class", "--help", "--json", "--label", "--mdm", "--name", "--pool", "--protection-domain",
                          "--size", "--tenant", "--thick", "--timeout"])
        self.assertEqual(complete("ashlar volume create --s"), ["--size"])
        self.assertEqual(complete("ashlar volume create --thick --size 1GiB --p"), ["--pool", "--protection-domain"])
        self.assertEqual(complete("ashlar volume create --size 1GiB --s"), [])
        self.assertEqual(complete("ashlar volume create --size=1GiB --s"), [])
        self.assertEqual(complete("ashlar nbd --volume v1 --vol"), ["--volume"])  # may be given again

    def test_values(self):
        policies = ["dynamic", "favor-app", "latency-target", "limit-concurrent", "share", "unlimited"]
        self.assertEqual(complete("ashlar pool set-rebuild-policy --policy "), policies)
        self.assertEqual(complete("ashlar pool set-rebuild-policy --policy f"), ["favor-app"])
        self.assertEqual(complete("ashlar pool set-rebalance-policy --policy=d"), ["dynamic"])
        self.assertEqual(complete("ashlar pool set-rebalance-policy --policy=d", breaks=" \t\n"),
                         ["--policy=dynamic"])
        self.assertEqual(complete("ashlar pool set --zero-padding "), ["off", "on"])
        self.assertEqual(complete("ashlar volume create --size "), [])  # anything: nothing to offer

    def test_a_value_that_needs_no_option(self):
        self.assertEqual(complete("ashlar drill run sds"), ["sds", "sds-stuck"])
        self.assertIn("fault-set", complete("ashlar drill run "))
        self.assertEqual(complete("ashlar drill run sds --out"), ["--outage"])
        self.assertEqual(complete("ashlar drill run --kind m"), ["mdm"])
        self.assertIn("--volume", complete("ashlar volume resize "))

    def test_wait(self):
        self.assertEqual(complete("ashlar wait "), ["healthy", "rebalanced"])
        self.assertEqual(complete("ashlar sds rm sds1 --w"), ["--wait"])

    def test_files(self):
        deploy = os.path.join(ROOT, "deploy")
        self.assertEqual(complete("ashlar simulate devcluster_p", cwd=deploy), ["devcluster_parts"])
        self.assertEqual(complete("ashlar nbd --socket devcluster_p", cwd=deploy), ["devcluster_parts"])
        self.assertEqual(complete("ashlar nbd --state-dir devcluster", cwd=deploy), ["devcluster_parts"])

    def test_a_program_that_is_not_in_the_path(self):
        self.assertEqual(complete(f"{BIN}/ashlar volume cr", path=False), ["create"])

    def test_without_a_system_there_are_no_names(self):
        self.assertEqual(complete("ashlar volume delete --volume "), [])


class Names(unittest.TestCase):
    """What the running system knows."""

    @classmethod
    def setUpClass(cls):
        cls.mdm = cls.enterClassContext(OneMdm()) if hasattr(cls, "enterClassContext") else OneMdm().__enter__()
        if not hasattr(cls, "enterClassContext"):
            cls.addClassCleanup(cls.mdm.__exit__)
        for domain in ("pd1", "pd-two"):
            cls.mdm.ashlar("protection-domain", "create", "--name", domain)
        cls.mdm.ashlar("fault-set", "create", "--protection-domain", "pd1", "--name", "rack1")
        cls.mdm.ashlar("pool", "create", "--protection-domain", "pd1", "--name", "pool1", "--pg-count", "16")
        cls.mdm.ashlar("sdc", "add", "--name", "host7", "--guid", "6ba7b810-9dad-41d1-80b4-00c04fd430c8")

    def names(self, line):
        return complete(line, self.mdm.address)

    def test_names(self):
        self.assertEqual(self.names("ashlar sds add --protection-domain "), ["pd-two", "pd1"])
        self.assertEqual(self.names("ashlar sds add --protection-domain pd-"), ["pd-two"])
        self.assertEqual(self.names("ashlar sds add --fault-set "), ["rack1"])
        self.assertEqual(self.names("ashlar volume create --pool="), ["pool1"])
        self.assertEqual(self.names("ashlar nbd --sdc-name "), ["host7"])
        self.assertEqual(self.names("ashlar mdm transfer --to "), ["mdm1"])

    def test_name_means_the_object_of_the_command(self):
        self.assertEqual(self.names("ashlar protection-domain delete --name "), ["pd-two", "pd1"])
        self.assertEqual(self.names("ashlar sdc remove --name "), ["host7"])  # for --sdc
        self.assertEqual(self.names("ashlar pool create --name "), [])  # a new one

    def test_positional_names(self):
        self.assertEqual(self.names("ashlar pool show "), ["pool1"])
        self.assertEqual(self.names("ashlar sdc rm --force h"), ["host7"])
        self.assertEqual(self.names("ashlar mdm show "), ["mdm1"])
        self.assertEqual(self.names("ashlar volume map v1 "), ["host7"])
        self.assertEqual(self.names("ashlar volume map --iops-limit 50 --volume v1 "), ["host7"])
        self.assertEqual(self.names("ashlar pool create p"), [])
        self.assertEqual(self.names("ashlar pool show pool1 --p"), ["--protection-domain"])

    def test_servers(self):
        name, = self.names("ashlar server can-stop --server ")
        self.assertEqual(self.names("ashlar server show "), [name])
        self.assertEqual(self.names("ashlar server replace old --with "), [name])

    def test_the_mdm_of_the_line_is_asked(self):
        self.assertEqual(complete(f"ashlar sdc remove --mdm {self.mdm.address} --sdc "), ["host7"])
        self.assertEqual(complete(f"ashlar --mdm={self.mdm.address} sdc remove --sdc "), ["host7"])


if __name__ == "__main__":
    unittest.main()

# SPDX-License-Identifier: MIT
"""The packaged files that must agree with something else."""
import configparser
import hashlib
import pathlib
import unittest
from xml.etree import ElementTree

DEPLOY = pathlib.Path(__file__).resolve().parents[2] / "deploy"


class PackagedSettings(unittest.TestCase):
    def test_the_templates_that_agents_once_extended_never_change(self) -> None:
        """0.5.0 appended to these conffiles. dpkg would stop at a prompt on those servers if a template differed."""
        text = b"".join((DEPLOY / f"systemd/ashlar-{role}.env").read_bytes()
                        for role in ("agent", "gateway", "mdm", "sds"))
        self.assertEqual(hashlib.sha256(text).hexdigest(),
                         "36a54baf9b6848f7bc4804166be5c2452693c6d6d1b26b55a456993b8f5b5ea2")

    def test_both_firewalls_open_the_same_ports(self) -> None:
        ufw = configparser.ConfigParser()
        ufw.read(DEPLOY / "firewall/ufw/ashlar")
        firewalld = {path.stem: ",".join(port.attrib["port"] for port in ElementTree.parse(path).iter("port")) + "/tcp"
                     for path in DEPLOY.glob("firewall/firewalld/*.xml")}
        self.assertEqual({name: ufw[name]["ports"].replace(":", "-") for name in ufw.sections()}, firewalld)


if __name__ == "__main__":
    unittest.main()

# SPDX-License-Identifier: MIT
"""In the guest: the kernel client's part in service classes. The rates need a counted clock."""
import signal
import sys
import time

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import wait_until  # noqa: E402
from limits import Fio  # noqa: E402

READS = "--rw=randread --bs=4k --iodepth=4"


def ashlar(line: str) -> None:
    client.ashlar(*line.split())


def wait_settings(dev: str, **expected: int) -> None:
    wait_until(f"{dev} to have {expected}", 10,
               lambda: {name: client.number(dev, name) for name in expected} == expected)


def wait_reported(volume: str, field: str, low: float, high: float) -> None:
    def within() -> bool:
        time.sleep(1)  # the interval of the SDSs' reports
        values = [row[field] for row in client.ashlar_json("top")["volumes"] if row["name"] == volume]
        print(f"{volume}: {field} {values}", flush=True)
        return any(low <= value <= high for value in values)

    wait_until(f"{field} from {low} to {high}", 10, within)


class Classes(client.Case):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        ashlar("pool set pool1 --guarantee-iops 1000")

    def attach(self, name: str, settings: str) -> str:
        """The volume has a class of the same name."""
        ashlar(f"class create {name} {settings}")
        ashlar(f"volume create {name} --size 16MiB --class {name}")
        dev = client.attach(name)
        self.addCleanup(client.detach, name)
        return dev

    def assert_rate(self, load: Fio, iops: int) -> None:
        rate, = load.rates(3).values()
        print(f"{rate:.1f} of {iops} IOPS", flush=True)
        self.assertAlmostEqual(rate, iops, delta=0.05 * iops)

    def test_a_burst_ends_at_the_limit(self) -> None:
        dev = self.attach("burst", "--iops-limit 50 --burst-iops 200 --burst-seconds 5")
        wait_settings(dev, iops_limit=50, burst_iops=200, min_iops=0)
        with Fio({dev: READS}) as load:
            self.assert_rate(load, 200)
            load.measure(2)  # the rest of the burst
            self.assert_rate(load, 50)
            wait_reported("burst", "throttled_percent", 90, 100)
            ashlar("class set burst --iops-limit 100 --burst-iops 0")
            wait_settings(dev, iops_limit=100, burst_iops=0)
            self.assert_rate(load, 100)

    def test_only_the_minimum_gets_priority(self) -> None:
        dev = self.attach("gold", "--min-iops 40")
        wait_settings(dev, min_iops=40)
        with Fio({dev: "--rw=randrw --bs=4k --rate_iops=80"}):  # in each direction
            wait_reported("gold", "guaranteed_iops", 38, 42)
            ashlar("class set gold --min-iops 80 --iops-limit 120")
            wait_settings(dev, min_iops=80, iops_limit=120)
            wait_reported("gold", "guaranteed_iops", 76, 84)
            self.assertEqual(client.ashlar_json("volume", "show", "gold")["guarantee"], "held")
            ashlar("volume set gold --class none")
            wait_settings(dev, min_iops=0, iops_limit=0)
            wait_reported("gold", "guaranteed_iops", 0, 0)

    def test_a_stall_is_reported(self) -> None:
        dev = self.attach("stalled", "--min-iops 10")
        wait_settings(dev, min_iops=10)
        nodes = ["mdm1", "sds1", "sds2"]  # the MDM stops first and continues last, so that it fails no SDS
        with Fio({dev: "--rw=randread --bs=4k --rate_iops=20"}) as load:
            for node in nodes:
                self.cluster.send_signal(node, signal.SIGSTOP)
            load.measure(7)
            for node in reversed(nodes):
                self.cluster.send_signal(node, signal.SIGCONT)
            wait_until("the miss", 10, lambda: client.ashlar_json("volume", "show", "stalled")["guarantee"] == "missed")

    def test_a_new_agent_applies_what_changed_without_one(self) -> None:
        dev = self.attach("former", "--min-iops 10 --bandwidth-limit 1MiB --burst-bandwidth 2MiB")
        wait_settings(dev, min_iops=10, burst_bandwidth=2 << 20)
        self.agent.end(signal.SIGKILL)
        ashlar("class set former --min-iops 0 --burst-bandwidth 0")
        type(self).agent = client.Agent()
        wait_settings(dev, min_iops=0, burst_bandwidth=0)


if __name__ == "__main__":
    client.main()

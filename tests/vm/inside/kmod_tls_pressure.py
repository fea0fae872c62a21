# SPDX-License-Identifier: MIT
"""In a guest as for pressure.py: the same writeback, over encrypted connections that are replaced every 2 MiB."""
import mmap
import sys

sys.dont_write_bytecode = True

import client  # noqa: E402
import kmod_tls_lib as tls  # noqa: E402
import pressure  # noqa: E402

FREE_MIB, WRITTEN_MIB = 48, 80  # emulated AES is slow, so ballast takes the rest of the memory


class Pressure(pressure.Pressure):
    cluster_options = ("--secure", *pressure.Pressure.cluster_options)

    @classmethod
    def start_agent(cls) -> client.Agent:
        tls.install_token()
        tls.encrypt("required")
        tls.KEY_LIMIT_MIB.write_text("2")  # unlike a renewal, this closes the connection before its successor exists
        return tls.start_agent()

    def test_2_more_dirty_data_than_there_is_room(self) -> None:
        # This guest's default of 3 MiB is less than the socket buffers, and leaves nothing to accept a connection with.
        pressure.setting("min_free_kbytes", 32768)
        pressure.TIMES = WRITTEN_MIB / pressure.meminfo("MemTotal")
        reserve = tls.counter("reserve_bytes")
        ballast = (pressure.meminfo("MemAvailable") - FREE_MIB) * pressure.MIB
        with mmap.mmap(-1, ballast, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE):
            super().test_2_more_dirty_data_than_there_is_room()
        handshakes = tls.counter("tls_handshakes")
        print(f"{handshakes} handshakes; {tls.counter('reserve_released_bytes') >> 10} KiB released from a reserve of "
              f"{reserve >> 10} KiB", flush=True)
        self.assertGreater(handshakes, 20)
        self.assertEqual(tls.counter("encrypted_bytes"), tls.counter("tcp_bytes"))
        client.wait_until("the reserve to fill again", 60, lambda: tls.counter("reserve_bytes") == reserve)


if __name__ == "__main__":
    client.main()

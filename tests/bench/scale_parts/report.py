# SPDX-License-Identifier: MIT
"""What was found, for people."""
from compare_parts.report import number

from . import acceptance, hosts, objects, space

MIB = 1 << 20


def servers(part):
    lines = [f"Servers, each with a disk of {part['disk_iops']} reads and {part['disk_iops']} writes, "
             f"or {part['disk_bytes_per_s'] // MIB} MiB and {part['disk_bytes_per_s'] // MIB} MiB, a second",
             f"  {'SDSs':>6}{'4k reads/s':>18}{'4k writes/s':>18}{'1M reads MB/s':>18}{'1M writes MB/s':>18}"]
    for row in part["rows"]:
        lines.append(f"  {row['sds']:>6}" + "".join(
            f"{number(row[key], 1) + ' x' + number(row['factor'][key]):>18}" for key in row["factor"]))
    return lines


def costs(title, part):
    lines = [title, f"  {'':>8}{'reads/s':>10}{'CPU us':>8}{'spread':>8}{'x':>7}{'writes/s':>12}{'CPU us':>8}{'spread':>8}{'x':>7}"]
    first = part["rows"][0]
    for row in part["rows"]:
        line = f"  {row['value']:>8}"
        for side, width in (("read", 10), ("write", 12)):
            c = row[side]
            line += (f"{number(c['iops'], 1):>{width}}{number(c['cpu_us']):>8}{c['spread_percent']:>6.0f} %"
                     f"{number(c['cpu_us'] / first[side]['cpu_us']):>7}")
        lines.append(line)
    return lines


def volumes(part):
    lines = costs("Volumes: what an I/O costs", part)
    for row in part["rows"]:
        made = row["made"]
        if made["added"]:
            share = 10000 / made["added"] / MIB
            lines.append(f"  {made['added']} more in {made['seconds']:.1f} s, all listed in {made['list_seconds']:.1f} s; "
                         f"memory for 10 000: MDM {number(made['mdm_bytes'] * share)} MiB, SDS {number(made['sds_bytes'] * share)} MiB")
    return lines


def devices(part):
    return costs("Size of the devices: what an I/O costs", part) + [
        f"  an SDS with one of {row['value']}: {number(row['sds_rss_bytes'] / MIB)} MiB of memory" for row in part["rows"]]


def memory(part):
    return [f"Memory of an SDS with {part['devices']} sparse devices of {part['device']}: {number(part['rss_bytes'] / MIB)} MiB; "
            f"{number(part['bytes_per_tib'] / MIB)} MiB for each TiB, "
            f"{number(part['rss_small_bytes'] / MIB)} MiB with the smallest devices"]


def idle(part):
    lines = [f"Idle for {part['seconds']} s: {number(part['cpu_percent'])} % of one processor in all",
             f"  {'':6}{'CPU %':>8}{'wake-ups/s':>12}"]
    return lines + [f"  {name:6}{number(d['cpu_percent']):>8}{number(d['wakeups_per_s'], 1):>12}" for name, d in part["daemons"].items()]


PARTS = {"sds": servers, "volumes": volumes, "pgs": lambda part: costs("Placement groups of the pool: what an I/O costs", part),
         "devices": devices, "memory": memory, "idle": idle, "merges": objects.report_merges, "lists": objects.report_lists,
         "hosts": hosts.report_hosts, "resyncs": space.report_resyncs, "discards": space.report_discards,
         "acceptance": acceptance.report_acceptance}


def table(found):
    lines = []
    for name, part in found["parts"].items():
        lines += ["", *([f"{name}: failed: {part['error']}"] if "error" in part else PARTS[name](part))]
    return "\n".join(lines[1:])

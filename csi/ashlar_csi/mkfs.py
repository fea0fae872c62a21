# SPDX-License-Identifier: MIT
"""The command line of mkfs. The default features are those that Linux 5.10 mounts, whichever host built the image."""
import configparser
import shlex
from collections.abc import Mapping, Sequence

from .errors import invalid

PARAMETER = "mkfsOptions"
EXT4_FEATURES = ("none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,sparse_super,"
                 "large_file,huge_file,dir_nlink,extra_isize,metadata_csum")
# A new volume is all zeros, so discarding it only takes time.
EXT4_EXTENDED = "nodiscard,lazy_itable_init=1,lazy_journal_init=1"
# It turns off every later feature that this mkfs.xfs knows. Releases without the file enable none by default.
XFS_PROFILE = "/usr/share/xfsprogs/mkfs/lts_5.10.conf"
XFS_FLAGS = {"block": "-b", "data": "-d", "inode": "-i", "log": "-l", "metadata": "-m", "naming": "-n", "sector": "-s"}
XFS_INODE_OPTIONS = ("nrext64",)  # xfsprogs 6.1 lists it in the wrong section


def parse(parameters: Mapping[str, str]) -> list[str]:
    """The options of a StorageClass or a volume context."""
    try:
        words = shlex.split(parameters.get(PARAMETER, ""))
    except ValueError as error:
        raise invalid(f"the parameter {PARAMETER} is malformed: {error}") from None
    if words and not words[0].startswith("-") or any("/" in word for word in words):
        raise invalid(f"the parameter {PARAMETER} must consist of options of mkfs, and may name no file or device")
    return words


def take(words: Sequence[str], flag: str) -> tuple[list[str], list[str]]:
    """The comma-separated values of every `flag`, and the other words."""
    values: list[str] = []
    rest, remaining = [], iter(words)
    for word in remaining:
        if word.startswith(flag):
            values += (word[len(flag):] or next(remaining, "")).split(",")
        else:
            rest.append(word)
    return values, rest


def ext4(words: Sequence[str]) -> list[str]:
    """Later options win, but a second -E would replace the first."""
    features, rest = take(words, "-O")
    extended, rest = take(rest, "-E")
    return ["mkfs.ext4", "-q", "-F", "-b", "4096", "-m", "0", "-O", ",".join([EXT4_FEATURES, *features]),
            "-E", ",".join([EXT4_EXTENDED, *extended]), *rest]


def xfs(words: Sequence[str]) -> list[str]:
    """mkfs.xfs refuses an option that is given twice, also in a profile, so the class's replace the profile's."""
    profile, defaults = configparser.ConfigParser(), []
    profile.read(XFS_PROFILE)
    for section in profile.sections():
        for name, value in profile[section].items():
            flag = "-i" if name in XFS_INODE_OPTIONS else XFS_FLAGS[section]
            if value == "0" and name not in (given.partition("=")[0] for given in take(words, flag)[0]):
                defaults += [flag, f"{name}={value}"]
    return ["mkfs.xfs", "-q", "-f", "-K", *defaults, *words]


COMMANDS = {"ext4": ext4, "xfs": xfs}

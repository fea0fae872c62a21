// SPDX-License-Identifier: MIT
#include "sds/shell/medium.h"

#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define VALUE_BYTES 400

static bool read_attribute(const char *dir, const char *name, char *text, int room)
{
	char path[PATH_MAX];
	FILE *file;

	text[0] = '\0';
	if (snprintf(path, sizeof(path), "%s/%s", dir, name) >= (int)sizeof(path))
		return false;
	file = fopen(path, "re");
	if (!file)
		return false;
	if (!fgets(text, room, file))
		text[0] = '\0';
	fclose(file);
	text[strcspn(text, "\n")] = '\0';
	return text[strspn(text, " ")] != '\0';
}

/* Inode numbers are reused, and device numbers change. */
static bool name_file(int fd, const char *path, char text[VALUE_BYTES])
{
	struct statx st;

	if (statx(fd, path, AT_EMPTY_PATH, STATX_TYPE | STATX_INO | STATX_BTIME, &st) ||
	    !S_ISREG(st.stx_mode) || !(st.stx_mask & STATX_BTIME) || !st.stx_btime.tv_sec)
		return false;
	snprintf(text, VALUE_BYTES, "%llu-%lld.%09u", (unsigned long long)st.stx_ino,
		 (long long)st.stx_btime.tv_sec, st.stx_btime.tv_nsec);
	return true;
}

void sds_medium_in_sysfs(const char *dir, char ret_id[SDS_MEDIUM_BYTES])
{
	/* Not device/serial: all namespaces of an NVMe controller share it. */
	static const char *const names[] = {"dm/uuid", "md/uuid", "wwid", "device/wwid", "serial"};
	char disk[PATH_MAX], file[PATH_MAX], start[24], offset[24], value[VALUE_BYTES];
	bool partition = read_attribute(dir, "start", start, sizeof(start));

	ret_id[0] = '\0';
	snprintf(disk, sizeof(disk), "%s%s", dir, partition ? "/.." : "");
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (read_attribute(disk, names[i], value, sizeof(value))) {
			snprintf(ret_id, SDS_MEDIUM_BYTES, "%s=%s start=%s", names[i], value,
				 partition ? start : "0");
			return;
		}
	if (read_attribute(disk, "loop/backing_file", file, sizeof(file)) &&
	    read_attribute(disk, "loop/offset", offset, sizeof(offset)) &&
	    name_file(AT_FDCWD, file, value))
		snprintf(ret_id, SDS_MEDIUM_BYTES, "loop=%s+%s start=%s", value, offset,
			 partition ? start : "0");
}

void sds_medium_of(int fd, char ret_id[SDS_MEDIUM_BYTES])
{
	char text[VALUE_BYTES];
	struct statx st;

	ret_id[0] = '\0';
	if (name_file(fd, "", text)) {
		snprintf(ret_id, SDS_MEDIUM_BYTES, "file=%s", text);
	} else if (!statx(fd, "", AT_EMPTY_PATH, STATX_TYPE, &st) && S_ISBLK(st.stx_mode)) {
		snprintf(text, sizeof(text), "/sys/dev/block/%u:%u", st.stx_rdev_major,
			 st.stx_rdev_minor);
		sds_medium_in_sysfs(text, ret_id);
	}
}

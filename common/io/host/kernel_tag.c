// SPDX-License-Identifier: MIT
#include "common/io/host/kernel_tag.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/crc.h"

#define BOOT_ID_BYTES 36

static uint32_t tag_of(const char *id, size_t bytes)
{
	uint32_t hash = ash_crc32c(id, bytes);

	return hash ? hash : 1;
}

static uint32_t configured_tag(void)
{
	const char *given = secure_getenv("ASHLAR_KERNEL_ID");

	return given && *given ? tag_of(given, strlen(given)) : 0;
}

uint32_t ash_client_kernel_tag(bool may_be_vm)
{
	return may_be_vm ? configured_tag() : ash_kernel_tag();
}

uint32_t ash_kernel_tag(void)
{
	char id[BOOT_ID_BYTES];
	struct statfs fs;
	uint32_t tag = configured_tag();
	int fd;

	if (tag)
		return tag;
	fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	/* LXC and systemd-nspawn mount a file with an ID of their own over it. */
	if (!fstatfs(fd, &fs) && fs.f_type == PROC_SUPER_MAGIC &&
	    read(fd, id, sizeof(id)) == (ssize_t)sizeof(id))
		tag = tag_of(id, sizeof(id));
	close(fd);
	return tag;
}

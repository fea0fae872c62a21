// SPDX-License-Identifier: MIT
#include "sdc/agent/local.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "proto/uapi/ashlar_ctl.h"
#include "sdc/agent/devices.h"
#include "sdc/agent/paths.h"

static int open_module(void)
{
	struct ash_ctl_info info = {0};
	int fd = open(ASH_CTL_PATH, O_RDONLY | O_CLOEXEC);

	if (fd >= 0 && ioctl(fd, ASH_CTL_INFO, &info) == 0 && devices_version_ok(info.version))
		return fd;
	if (fd < 0) {
		fprintf(stderr,
			"ashlar-sdc: cannot open " ASH_CTL_PATH ": %s; is the module ashlar_sdc "
			"loaded, and are you root?\n",
			strerror(errno));
		return -1;
	}
	fprintf(stderr, "ashlar-sdc: the module speaks version %u, this program %u\n", info.version,
		ASH_CTL_VERSION);
	close(fd);
	return -1;
}

/* All devices; freed by the caller. NULL: said why. */
static struct ash_ctl_state *read_devices(int fd, uint32_t *ret_count)
{
	struct ash_ctl_state *s = devices_read(fd, ret_count);

	if (!s)
		fprintf(stderr, "ashlar-sdc: the module does not list its devices: %s\n",
			strerror(errno));
	return s;
}

static const char *limit_text(uint64_t limit, char buf[24])
{
	snprintf(buf, 24, "%" PRIu64, limit);
	return limit ? buf : "-";
}

static void print_device(const struct ash_ctl_state *s)
{
	const char *state = s->v.flags & ASH_CTL_VOL_DEAD ? "dead" : "up";
	const char *mode = s->v.flags & ASH_CTL_VOL_READ_ONLY ? "ro" : "rw";
	char dev[32], iops[24], mib_s[24];

	snprintf(dev, sizeof(dev), "/dev/ashlar%u", s->v.index);
	printf("%-14s %-31.63s %12" PRIu64 " %-4s %-4s %6u %8u %10" PRIu64 " %10" PRIu64
	       " %10s %10s\n",
	       dev, s->v.name, (uint64_t)s->v.size / 1048576, mode, state, s->openers,
	       s->outstanding, (uint64_t)s->reads, (uint64_t)s->writes,
	       limit_text(s->v.iops_limit, iops),
	       limit_text(s->v.bytes_per_s_limit / 1048576, mib_s));
}

int local_list(int argc, char **argv)
{
	struct ash_ctl_state *s;
	uint32_t count;
	int fd;

	if (argc != 1) {
		fprintf(stderr, "ashlar-sdc: list takes no arguments\n");
		return 2;
	}
	fd = open_module();
	if (fd < 0)
		return 4;
	s = read_devices(fd, &count);
	close(fd);
	if (!s)
		return 4;
	printf("%-14s %-31s %12s %-4s %-4s %6s %8s %10s %10s %10s %10s\n", "DEVICE", "VOLUME",
	       "SIZE_MIB", "MODE", "STATE", "OPENED", "WAITING", "READS", "WRITES", "IOPS_LIMIT",
	       "MIB/S_LIMIT");
	for (uint32_t i = 0; i < count; i++)
		print_device(&s[i]);
	free(s);
	return 0;
}

int local_paths(int argc, char **argv)
{
	int fd, err;

	if (argc != 1) {
		fprintf(stderr, "ashlar-sdc: paths takes no arguments\n");
		return 2;
	}
	fd = open_module();
	if (fd < 0)
		return 4;
	err = paths_print(fd);
	if (err)
		fprintf(stderr, "ashlar-sdc: cannot list paths: %s\n",
			paths_supported(fd) ? strerror(-err)
					    : "the loaded module is too old; reload ashlar_sdc");
	close(fd);
	return err ? 4 : 0;
}

static bool is_named(const struct ash_ctl_state *s, const char *what)
{
	char dev[32];

	snprintf(dev, sizeof(dev), "/dev/ashlar%u", s->v.index);
	return !strcmp(what, dev) || !strcmp(what, dev + 5);
}

static int unmap(int fd, const char *what, bool force)
{
	struct ash_ctl_unmap in = {.flags = force ? ASH_CTL_UNMAP_FORCE : 0};
	struct ash_ctl_state *s;
	uint32_t count;

	s = read_devices(fd, &count);
	if (!s)
		return 4;
	for (uint32_t i = 0; i < count; i++)
		if (is_named(&s[i], what))
			in.volume = s[i].v.volume;
	free(s);
	if (!in.volume) {
		fprintf(stderr, "ashlar-sdc: %s is not an Ashlar device; see: ashlar-sdc list\n",
			what);
		return 1;
	}
	if (ioctl(fd, ASH_CTL_UNMAP, &in) == 0)
		return 0;
	fprintf(stderr, "ashlar-sdc: cannot unmap %s: %s\n", what,
		errno == EBUSY ? "it is open (mounted?); close it, or let its I/O fail with --force"
			       : strerror(errno));
	return 1;
}

int local_unmap(int argc, char **argv)
{
	bool force = argc == 3 && !strcmp(argv[2], "--force");
	int fd, code;

	if (argc != 2 && !force) {
		fprintf(stderr, "usage: ashlar-sdc unmap /dev/ashlarN [--force]\n");
		return 2;
	}
	fd = open_module();
	if (fd < 0)
		return 4;
	code = unmap(fd, argv[1], force);
	close(fd);
	return code;
}

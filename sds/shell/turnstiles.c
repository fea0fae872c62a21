// SPDX-License-Identifier: MIT
#include "sds/shell/turnstiles.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "sds/core/base/turnstile.h"

#define MAGIC "ashturn1"
#define ROWS 64

/* The test writes the first three fields, and the SDSs count in the others. */
struct turnstile {
	_Atomic uint64_t jobs; /* bits by enum sds_job */
	_Atomic uint64_t pool; /* 0: any */
	_Atomic uint64_t limit, passed, refused;
};

static struct shared {
	char magic[8];
	struct turnstile row[ROWS];
} * shared;

static bool pass(struct turnstile *t)
{
	uint64_t passed = t->passed;

	while (passed < t->limit)
		if (atomic_compare_exchange_weak(&t->passed, &passed, passed + 1))
			return true;
	t->refused++;
	return false;
}

static bool admits(uint64_t pool, enum sds_job job)
{
	for (struct turnstile *t = shared->row; t < shared->row + ROWS; t++)
		if (t->jobs >> job & 1 && (!t->pool || t->pool == pool))
			return pass(t);
	return true;
}

static struct shared *map_file(const char *path)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);
	void *file = MAP_FAILED;
	struct stat st;

	if (fd < 0)
		return NULL;
	if (!fstat(fd, &st) && st.st_size == sizeof(*shared))
		file = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	if (file == MAP_FAILED)
		return NULL;
	if (!memcmp(file, MAGIC, strlen(MAGIC)))
		return file;
	munmap(file, sizeof(*shared));
	return NULL;
}

void sds_turnstiles_open(void)
{
	const char *path = getenv("ASHLAR_TURNSTILES");

	if (!path || !*path)
		return;
	shared = map_file(path);
	if (shared)
		sds_turnstile = admits;
	ash_log(ASH_LOG_NOTICE, "event=turnstiles path=\"%s\" note=\"%s\"", path,
		shared ? "a test may stop background work" : "not a file of turnstiles; ignored");
}

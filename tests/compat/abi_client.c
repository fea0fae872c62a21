// SPDX-License-Identifier: MIT
/*
 * abi_client VOLUME OLD NEW: expects the letter OLD ("-": zeros) in the first MiB, then writes NEW.
 * It is compiled against the release's ashlar.h and run with the current libashlar. Every struct
 * ends at an inaccessible page, so that a library that assumes a larger one crashes.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "sdc/lib/ashlar.h"

#define BYTES (1u << 20)
#define CHECK(condition) check(condition, #condition)

static char message[ASH_MESSAGE_BYTES], data[BYTES];

static void check(bool ok, const char *what)
{
	if (ok)
		return;
	fprintf(stderr, "failed: %s %s\n", what, message);
	exit(1);
}

static void *guarded(size_t bytes)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE);
	char *p = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	CHECK(p != MAP_FAILED && !mprotect(p + page, page, PROT_NONE));
	return p + page - bytes;
}

static void on_done(struct ash_aio *aio, int status)
{
	CHECK(write(*(int *)aio->arg, &status, sizeof(status)) == sizeof(status));
}

static void write_async(struct ash_volume *volume)
{
	struct ash_aio *aio = guarded(sizeof(*aio));
	struct iovec iov = {data, BYTES};
	int done[2], status = -1;

	CHECK(!pipe(done));
	*aio = (struct ash_aio){.kind = ASH_AIO_WRITE,
				.bytes = BYTES,
				.iov = &iov,
				.iovcnt = 1,
				.done = on_done,
				.arg = &done[1]};
	ash_aio_submit(volume, aio);
	CHECK(read(done[0], &status, sizeof(status)) == sizeof(status) && !status);
}

int main(int argc, char **argv)
{
	struct ash_connect_opts *opts = guarded(sizeof(*opts));
	struct ash_client_stats *stats = guarded(sizeof(*stats));
	struct ash_volume_info *info = guarded(sizeof(*info));
	struct ash_cluster *cluster;
	struct ash_volume *volume;
	struct ash_extent *extents;
	size_t count;

	CHECK(argc == 4);
	opts->state_dir = ".";
	CHECK(!ash_connect(opts, &cluster, message));
	CHECK(!ash_open(cluster, argv[1], 0, 60000, &volume, message));
	ash_volume_info(volume, info);
	CHECK(info->size_bytes > BYTES && !info->read_only && !info->dead);
	CHECK(!ash_pread(volume, data, BYTES, 0));
	for (size_t i = 0; i < BYTES; i++)
		CHECK(data[i] == (argv[2][0] == '-' ? 0 : argv[2][0]));
	memset(data, argv[3][0], BYTES);
	write_async(volume);
	CHECK(!ash_flush(volume));
	CHECK(!ash_block_status(volume, 0, info->size_bytes, &extents, &count));
	CHECK(count == 2 && extents[0].data && extents[0].bytes == BYTES && !extents[1].data);
	free(extents);
	CHECK(!ash_client_stats(cluster, stats));
	CHECK(stats->read_bytes == BYTES && stats->write_bytes == BYTES);
	CHECK(!ash_close(volume));
	ash_disconnect(cluster);
	return 0;
}

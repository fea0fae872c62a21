// SPDX-License-Identifier: MIT
/* The load of tests/bench/wide: the first 4 KiB of each MiB of a volume, at queue depth 32. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/prng.h"
#include "common/base/size.h"
#include "sdc/lib/ashlar.h"

#define DEPTH 32u
#define BLOCK_BYTES 4096u
#define CHUNK_SHIFT 20
#define TIMEOUT_MS 60000u

struct request {
	struct ash_aio aio; /* first */
	struct iovec iov;
	uint64_t data[BLOCK_BYTES / sizeof(uint64_t)];
};

struct load {
	struct ash_volume *volume;
	struct ash_prng rng;
	uint64_t chunks, ios, started, completed, errors;
	bool read, fill;
	struct request requests[DEPTH];
};

static void start(struct load *load, struct request *request);

static void done(struct ash_aio *aio, int status)
{
	struct request *request = (struct request *)aio;
	struct load *load = aio->arg;

	load->completed++;
	load->errors += status || request->data[0] != ~aio->offset;
	start(load, request);
}

static void start(struct load *load, struct request *request)
{
	uint64_t chunk = load->fill ? load->started : ash_prng_below(&load->rng, load->chunks);

	if (load->started == load->ios || load->errors)
		return;
	load->started++;
	request->iov = (struct iovec){request->data, BLOCK_BYTES};
	request->aio = (struct ash_aio){.kind = load->read ? ASH_AIO_READ : ASH_AIO_WRITE,
					.offset = chunk << CHUNK_SHIFT,
					.bytes = BLOCK_BYTES,
					.iov = &request->iov,
					.iovcnt = 1,
					.done = done,
					.arg = load};
	request->data[0] = load->read ? 0 : ~request->aio.offset;
	request->data[1] = ash_prng_next(&load->rng);
	ash_aio_submit(load->volume, &request->aio);
}

int main(int argc, char **argv)
{
	const struct ash_connect_opts opts = {.polled = 1, .io_timeout_ms = TIMEOUT_MS};
	static struct load load;
	char message[ASH_MESSAGE_BYTES];
	struct ash_volume_info info;
	struct ash_cluster *cluster;
	uint64_t seed;

	load.read = argc == 5 && !strcmp(argv[2], "read");
	load.fill = argc == 5 && !strcmp(argv[2], "fill");
	if (argc != 5 || !(load.read || load.fill || !strcmp(argv[2], "write")) ||
	    ash_u64_parse(argv[3], 1, UINT32_MAX, &load.ios) ||
	    ash_u64_parse(argv[4], 0, UINT32_MAX, &seed)) {
		fputs("usage: ashlar-wide-load VOLUME fill|write|read COUNT SEED\n", stderr);
		return 2;
	}
	if (ash_connect(&opts, &cluster, message) ||
	    ash_open(cluster, argv[1], 0, TIMEOUT_MS, &load.volume, message)) {
		fprintf(stderr, "ashlar-wide-load: %s\n", message);
		return 1;
	}
	ash_volume_info(load.volume, &info);
	load.chunks = info.size_bytes >> CHUNK_SHIFT;
	ash_prng_seed(&load.rng, seed);
	for (unsigned i = 0; i < DEPTH; i++)
		start(&load, &load.requests[i]);
	while (load.completed < load.started)
		ash_poll(cluster, -1);
	ash_close(load.volume);
	ash_disconnect(cluster);
	if (load.errors)
		fputs("ashlar-wide-load: an I/O failed or returned wrong data\n", stderr);
	return load.errors != 0;
}

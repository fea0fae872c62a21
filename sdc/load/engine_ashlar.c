// SPDX-License-Identifier: MIT
/* Through libashlar; everything happens on its thread. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "sdc/lib/ashlar.h"
#include "sdc/load/load.h"

struct op {
	struct ash_aio aio;
	struct iovec iov;
	struct load_slot *slot;
};

struct engine {
	struct ash_cluster *cluster;
	struct ash_volume *volume;
	struct op *op;
	uint32_t ops, used;
	struct ash_aio first;
	void (*start)(void *arg);
	void *start_arg;
	pthread_mutex_t lock;
	pthread_cond_t cond;
	bool finished;
};

static int exit_of(int err)
{
	return err == -ETIMEDOUT || err == -EHOSTUNREACH ? 3 : (err == -EINVAL ? 2 : 1);
}

static int ash_engine_open(struct load_engine *e, const struct load_opts *o, uint32_t slots,
			   uint64_t *ret_bytes)
{
	struct ash_connect_opts opts = {.mdms = o->mdms,
					.guid = o->guid,
					.sdc_name = o->sdc_name,
					.state_dir = o->state_dir,
					.io_timeout_ms = o->io_timeout_ms,
					.spin_us = o->spin_us};
	struct engine *x = ash_xcalloc(1, sizeof(*x));
	struct ash_volume_info info;
	char why[ASH_MESSAGE_BYTES];
	int err = ash_connect(&opts, &x->cluster, why);

	if (!err) {
		err = ash_open(x->cluster, o->volume,
			       (o->writes || o->fill) && !o->check ? 0 : ASH_READ_ONLY, 30000,
			       &x->volume, why);
		if (err)
			ash_disconnect(x->cluster);
	}
	if (err) {
		load_say("%s", why);
		free(x);
		return exit_of(err);
	}
	ash_volume_info(x->volume, &info);
	*ret_bytes = info.size_bytes;
	x->ops = slots;
	x->op = ash_xcalloc(slots, sizeof(*x->op));
	pthread_mutex_init(&x->lock, NULL);
	pthread_cond_init(&x->cond, NULL);
	e->priv = x;
	return 0;
}

static void aio_done(struct ash_aio *aio, int status)
{
	struct op *op = aio->arg;

	op->slot->done(op->slot, status);
}

static void ash_engine_submit(struct load_engine *e, struct load_slot *s, uint64_t offset,
			      uint64_t bytes)
{
	struct engine *x = e->priv;
	struct op *op = s->engine;

	if (!op) {
		op = s->engine = &x->op[x->used++];
		op->slot = s;
	}
	op->iov = (struct iovec){s->data, bytes};
	op->aio.kind = s->kind == LOAD_READ
			       ? ASH_AIO_READ
			       : (s->kind == LOAD_WRITE ? ASH_AIO_WRITE : ASH_AIO_FLUSH);
	op->aio.flags = s->fua ? ASH_FUA : 0;
	op->aio.offset = offset;
	op->aio.bytes = bytes;
	op->aio.iov = &op->iov;
	op->aio.iovcnt = 1;
	op->aio.done = aio_done;
	op->aio.arg = op;
	ash_aio_submit(x->volume, &op->aio);
}

static void first_done(struct ash_aio *aio, int status)
{
	struct engine *x = aio->arg;

	x->start(x->start_arg);
}

static void ash_engine_run(struct load_engine *e, void (*start)(void *arg), void *arg)
{
	struct engine *x = e->priv;

	x->start = start;
	x->start_arg = arg;
	x->finished = false;
	x->used = 0;
	/* A flush of nothing brings us onto the library's thread. */
	x->first = (struct ash_aio){.kind = ASH_AIO_FLUSH, .done = first_done, .arg = x};
	ash_aio_submit(x->volume, &x->first);
	pthread_mutex_lock(&x->lock);
	while (!x->finished)
		pthread_cond_wait(&x->cond, &x->lock);
	pthread_mutex_unlock(&x->lock);
}

static void ash_engine_finish(struct load_engine *e)
{
	struct engine *x = e->priv;

	pthread_mutex_lock(&x->lock);
	x->finished = true;
	pthread_cond_signal(&x->cond);
	pthread_mutex_unlock(&x->lock);
}

static void ash_engine_close(struct load_engine *e)
{
	struct engine *x = e->priv;
	struct ash_client_stats s;

	if (ash_client_stats(x->cluster, &s))
		s = (struct ash_client_stats){0};
	if (s.retries)
		load_say(
			"note: %llu requests retried, %llu of them with a newer map; %llu "
			"reconnects; this is normal during a failure, a drill, a rehearsal or a rebalance",
			(unsigned long long)s.retries, (unsigned long long)s.stale,
			(unsigned long long)s.reconnects);
	if (s.checksum_errors)
		load_say("replies retried after a checksum error: %llu",
			 (unsigned long long)s.checksum_errors);
	ash_close(x->volume);
	ash_disconnect(x->cluster);
	free(x->op);
	free(x);
}

struct load_traffic load_traffic_of(struct load_engine *e)
{
	struct engine *x = e->priv;
	struct ash_client_traffic traffic;
	struct ash_client_stats stats;

	if (ash_client_traffic(x->cluster, &traffic) || ash_client_stats(x->cluster, &stats))
		return (struct load_traffic){0};
	return (struct load_traffic){traffic.tcp_bytes, traffic.rdma_bytes, stats.checksum_errors};
}

#define LOOK_BYTES (1ull << 30) /* at once */

int load_holds_data(struct load_engine *e, uint64_t bytes, bool *ret_data)
{
	struct engine *x = e->priv;

	*ret_data = false;
	for (uint64_t at = 0; at < bytes && !*ret_data; at += LOOK_BYTES) {
		uint64_t part = bytes - at < LOOK_BYTES ? bytes - at : LOOK_BYTES;
		struct ash_extent *ext;
		size_t n;
		int err = ash_block_status(x->volume, at, part / 512 * 512, &ext, &n);

		if (err) {
			load_say("cannot see what the volume holds: %s", strerror(-err));
			return 1;
		}
		for (size_t i = 0; i < n; i++)
			*ret_data |= ext[i].data;
		free(ext);
	}
	return 0;
}

const struct load_engine load_engine_ashlar = {.name = "volume",
					       .open = ash_engine_open,
					       .submit = ash_engine_submit,
					       .run = ash_engine_run,
					       .finish = ash_engine_finish,
					       .close = ash_engine_close};

// SPDX-License-Identifier: MIT
/* The target's side of a verification's slice. It reads one batch of digests ahead of the source.
 */
#include "sdr/shell/link.h"
#include "sdr/shell/scan.h"

#define BATCH_CHUNKS 32
#define BATCH_MS 200

struct digester {
	struct sdr_link *link;
	const Pb__Comparison *range;
	uint64_t chunks[BATCH_CHUNKS];
	uint8_t digests[BATCH_CHUNKS][ASH_DIGEST_BYTES];
	size_t count;
	uint64_t due_ns;      /* of the batch */
	bool asked;	      /* the source waits for a batch */
	Pb__LinkRequest *end; /* its ComparisonEnd */
	struct ash_error err;
};

static struct ash_error send_digests(struct sdr_link *link, Pb__Digests *digests)
{
	Pb__LinkReply reply = PB__LINK_REPLY__INIT;

	reply.digests = digests;
	sdr_link_set_timeout(link, SDR_STALL_MS);
	return sdr_link_send(link, &reply);
}

static struct ash_error send_blocks(struct digester *d, uint64_t number)
{
	Pb__Digests blocks = PB__DIGESTS__INIT;
	struct sdr_chunk chunk;
	struct ash_error err = number < d->range->size / ASH_CHUNK_BYTES
				       ? sdr_scan_chunk(d->link->task, number, &chunk)
				       : ash_error_make(ASH_E_INVALID, "there is no such chunk");

	blocks.digests = (ProtobufCBinaryData){sizeof(chunk), (uint8_t *)&chunk};
	return ash_failed(&err) ? err : send_digests(d->link, &blocks);
}

/* Return: the source waits for a batch. Otherwise it has ended the slice, or d->err is set. */
static bool serve_until_asked(struct digester *d)
{
	while (!d->asked && !d->end && !ash_failed(&d->err)) {
		Pb__LinkRequest *request;

		sdr_link_set_timeout(d->link, SDR_STALL_MS);
		request = sdr_link_request(d->link, &d->err);
		if (!request)
			break;
		if (request->r_case == PB__LINK_REQUEST__R_COMPARISON_END)
			d->end = ash_pb_clone(request);
		else if (request->r_case == PB__LINK_REQUEST__R_MORE_DIGESTS)
			d->asked = true;
		else if (request->r_case == PB__LINK_REQUEST__R_BLOCKS)
			d->err = send_blocks(d, request->blocks->chunk);
		else
			d->err = ash_error_make(ASH_E_INVALID,
						"the request does not belong to a comparison");
		ash_pb_free(request);
	}
	return d->asked;
}

static bool visit(void *arg, const struct sdr_chunk *chunk, uint64_t end_bytes)
{
	struct digester *d = arg;
	Pb__Digests batch = PB__DIGESTS__INIT;

	if (chunk) {
		d->chunks[d->count] = end_bytes / ASH_CHUNK_BYTES - 1;
		sdr_scan_digest(chunk, d->digests[d->count++]);
	}
	if (d->count < BATCH_CHUNKS && end_bytes < d->range->size && ash_clock_ns() < d->due_ns)
		return true;
	if (!serve_until_asked(d))
		return false;
	batch.end = end_bytes;
	batch.chunks = d->chunks;
	batch.n_chunks = d->count;
	batch.digests = (ProtobufCBinaryData){d->count * ASH_DIGEST_BYTES, d->digests[0]};
	d->err = send_digests(d->link, &batch);
	d->count = 0;
	d->asked = false;
	d->due_ns = ash_clock_ns() + BATCH_MS * SDR_MS;
	return !ash_failed(&d->err);
}

static struct ash_error serve_slice(struct digester *d)
{
	struct ash_error err = ash_error_ok();

	d->asked = true;
	d->due_ns = ash_clock_ns() + BATCH_MS * SDR_MS;
	if (d->range->offset < d->range->size)
		err = sdr_scan(d->link->task, d->range, visit, d);
	else
		visit(d, NULL, d->range->size);
	if (!ash_failed(&err) && serve_until_asked(d))
		return ash_error_make(ASH_E_INVALID, "the volume has no more digests");
	return ash_failed(&err) ? err : d->err;
}

static struct ash_error take_slot(struct sdr_task *task)
{
	struct sdr_daemon *d = task->daemon;

	pthread_mutex_lock(&d->lock);
	/* The source may have abandoned as many as it runs. */
	if (sdr_tasks_of_peer(d, SDR_TASK_DIGEST, task->peer) < 2UL * SDR_SLICES_MAX)
		task->kind = SDR_TASK_DIGEST;
	pthread_mutex_unlock(&d->lock);
	return task->kind == SDR_TASK_DIGEST
		       ? ash_error_ok()
		       : ash_error_make(ASH_E_STALE, "its daemon is busy with other comparisons");
}

static void release_slot(struct sdr_task *task)
{
	pthread_mutex_lock(&task->daemon->lock);
	task->kind = SDR_TASK_SERVE;
	pthread_mutex_unlock(&task->daemon->lock);
}

static struct ash_error run_slice(struct digester *d, Pb__CmdSdr *slice)
{
	struct sdr_task *task = d->link->task;
	struct ash_error recorded, err = sdr_scan_open(task, slice, d->range->uid);

	if (!ash_failed(&err))
		err = serve_slice(d);
	sdr_task_close(task);
	if (!slice->reader)
		return err;
	sdr_slice_accept_end(slice, d->end ? d->end->comparison_end : NULL);
	recorded = sdr_daemon_command(task->daemon, slice);
	return ash_failed(&err) ? err : recorded;
}

struct ash_error sdr_serve_digests(struct sdr_link *link, const Pb__Comparison *request)
{
	struct digester d = {.link = link, .range = request};
	Pb__ReplicationGroup *g = sdr_daemon_group(link->task->daemon, request->uid);
	struct ash_error err;
	Pb__CmdSdr *slice = sdr_slice_accept(g, request, link->task->peer, &err);

	if (slice)
		err = take_slot(link->task);
	link->paced = true;
	if (slice && !ash_failed(&err))
		err = run_slice(&d, slice);
	link->paced = false;
	release_slot(link->task);
	ash_pb_free(d.end);
	ash_pb_free(slice);
	ash_pb_free(g);
	return ash_failed(&err) ? err : send_digests(link, NULL);
}

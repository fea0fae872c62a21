// SPDX-License-Identifier: MIT
/* Approximates the missing template of a group by the majority of three members. */
#include <string.h>

#include "common/base/clean.h"
#include "sdc/transfer/compare.h"
#include "sdc/transfer/dedup_int.h"
#include "sdc/transfer/target.h"

#define CHUNK_BYTES ASH_STREAM_DATA_MAX
#define BLOCK_BYTES 4096

struct vote {
	const struct ash_session *s;
	ash_sink_fn *sink;
	void *sink_arg;
	char *chunk; /* of the second voter */
	uint64_t chunk_offset;
};

/* @e: where the first voter differs from the base, within one chunk. */
static struct ash_error pass_agreed(void *arg, const struct ash_stream_extent *e)
{
	struct vote *v = arg;
	struct ash_error err = ash_error_ok();
	uint64_t within = e->offset % CHUNK_BYTES;
	const char *first = e->data, *second = v->chunk + within;

	if (!first)
		return err;
	if (v->chunk_offset != e->offset - within) {
		v->chunk_offset = e->offset - within;
		err = ash_io_status(v->s->env, "read",
				    ash_pread(v->s->side[ASH_SIDE_BASE].open, v->chunk, CHUNK_BYTES,
					      v->chunk_offset));
	}
	for (uint64_t at = 0, end; at < e->bytes && !ash_failed(&err); at = end + BLOCK_BYTES) {
		end = at;
		while (end < e->bytes && !memcmp(first + end, second + end, BLOCK_BYTES))
			end += BLOCK_BYTES;
		if (end > at)
			err = v->sink(v->sink_arg, &(struct ash_stream_extent){
							   e->offset + at, end - at, first + at});
	}
	return err;
}

static struct ash_error read_agreed(void *session, struct ash_meter *meter, ash_sink_fn *sink,
				    void *arg)
{
	const struct ash_session *s = session;
	const struct ash_session_volume *base = &s->side[ASH_SIDE_LIKE];
	struct ash_delta first = {.volume = s->side[ASH_SIDE_SOURCE].open,
				  .size_bytes = base->size_bytes};
	struct ash_comparison comparison = {ash_delta_source, &first, base->open, base->size_bytes};
	ash_auto_free char *chunk = ash_xcalloc(1, CHUNK_BYTES);
	struct vote vote = {s, sink, arg, chunk, UINT64_MAX};

	return ash_compare_read(&comparison, meter, pass_agreed, &vote);
}

void ash_dedup_recover_template(struct ash_session *s, const struct ash_dedup_request *request,
				const struct ash_dedup_volume *base)
{
	const struct ash_session_volume *like = &s->side[ASH_SIDE_LIKE];

	if (!base->voters[0] || !ash_session_ok(s))
		return;
	ash_dedup_announce(s, request, base, "collecting the common blocks of its group");
	s->focus = base->voters[0];
	ash_session_open_snapshot(s, ASH_SIDE_SOURCE, s->focus);
	s->focus = base->voters[1];
	ash_session_open_snapshot(s, ASH_SIDE_BASE, s->focus);
	s->replaced.no_seal = false;
	ash_session_open_target(s, 0, like->id, like->size_bytes);
	ash_target_write(s, read_agreed, s);
	ash_session_close_target(s);
	ash_session_drop(s, ASH_SIDE_LIKE);
	ash_session_open_snapshot(s, ASH_SIDE_LIKE, s->side[ASH_SIDE_TARGET].id);
	if (like->open)
		ash_dedup_end_step(s);
}

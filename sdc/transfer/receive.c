// SPDX-License-Identifier: MIT
/*
 * The transfers that write: import and copy. Both fill a temporary volume and publish it with one
 * command, so a failure leaves the target as it was.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "sdc/transfer/target.h"
#include "sdc/transfer/volumes.h"

static struct ash_error read_stream(void *source, struct ash_meter *meter, ash_sink_fn *sink,
				    void *arg)
{
	ash_auto_free void *buffer = ash_xcalloc(1, ASH_STREAM_DATA_MAX);
	struct ash_stream_extent extent = {0};
	struct ash_stream *stream = source;
	struct ash_error err;

	stream->skipped = ash_meter_skip;
	stream->skipped_arg = meter;
	do {
		err = ash_stream_read(stream, buffer, &extent);
		if (ash_failed(&err) || !extent.bytes)
			break;
		err = sink(arg, &extent);
		ash_meter_advance(meter, &extent);
	} while (!ash_failed(&err));
	return err;
}

/*
 * The stream's id is that of the exported snapshot. The result gets another if the stream has
 * skipped ranges, or if @base_id, to which it is applied, is not exactly the stream's base.
 */
static void receive(struct ash_session *s, struct ash_stream *stream, const char *base_id)
{
	bool other_base = strcmp(base_id, stream->names.base_id) != 0;

	s->incomplete |= other_base;
	ash_target_fill(s, read_stream, stream);
	if (other_base || s->meter.progress.unreadable_bytes)
		ash_content_mark_incomplete(
			stream->names.id, stream->checksum ^ ash_hash64(base_id, strlen(base_id)));
}

static void import_full(struct ash_session *s, struct ash_stream *stream,
			const struct ash_transfer_target *target)
{
	if (!strcmp(target->volume, stream->names.name))
		s->err = ash_error_make(ASH_E_EXISTS,
					"the snapshot is also called \"%s\"; rename it with --name",
					target->volume);
	ash_target_open(s, target, stream->size_bytes);
	receive(s, stream, "");
	ash_target_publish(s, target, stream);
}

/* What a volume's tree offers to an increment. */
struct footing {
	uint64_t base; /* a copy of the stream's base; 0: none */
	char base_id[ASH_STREAM_ID_BYTES];
	bool exact;	 /* and not merely one of the same original */
	uint64_t keeper; /* a snapshot with the volume's present contents; 0: none */
	bool damaged;	 /* one of the snapshots is */
};

static struct footing find_footing(const Pb__Map *map, const struct ash_stream *stream,
				   const Pb__Volume *volume)
{
	struct footing f = {0};

	for (size_t i = 0; i < map->n_volumes; i++) {
		const Pb__Volume *v = map->volumes[i];
		char id[ASH_STREAM_ID_BYTES] = "";

		if (!ash_volume_is_relative(v, volume) || !ash_is_pristine(v))
			continue;
		f.damaged |= v->damaged_version != 0;
		if (v->layer == volume->layer)
			f.keeper = v->id;
		ash_content_id(map, v, id);
		if (f.exact || v->size > stream->size_bytes ||
		    !ash_content_same_original(id, stream->names.base_id))
			continue;
		f.base = v->id;
		f.exact = !strcmp(id, stream->names.base_id);
		memcpy(f.base_id, id, sizeof(id));
	}
	return f;
}

static bool may_discard(const struct ash_transfer_target *target)
{
	return target->force || target->replace;
}

/* Checks that the increment applies to @volume and loses nothing. */
static struct footing check_increment(struct ash_session *s, const struct ash_stream *stream,
				      const Pb__Volume *volume,
				      const struct ash_transfer_target *target)
{
	struct footing f = {0};

	if (!volume)
		return f;
	f = find_footing(s->map, stream, volume);
	if (!f.base && f.damaged)
		s->err = ash_error_make(ASH_E_STATE,
					"the stream has the changes since \"%s\", but a data loss "
					"may have changed the snapshots of \"%s\"; import a full "
					"stream as a new volume",
					stream->names.base_name, volume->name);
	else if (!f.base)
		s->err = ash_error_make(ASH_E_STATE,
					"wrong base: the stream has the changes since \"%s\", and "
					"\"%s\" has no unmodified import of that snapshot",
					stream->names.base_name, volume->name);
	else if (!f.exact && !target->allow_incomplete)
		s->err = ash_error_make(
			ASH_E_STATE,
			"the stream has the changes since \"%s\", but a copy of that "
			"snapshot is incomplete, so \"%s\" would be too; import a new "
			"full stream, or continue with --skip-unreadable",
			stream->names.base_name, volume->name);
	else if (ash_volume_is_mapped(s->map, volume->id))
		s->err = ash_error_make(ASH_E_IN_USE, "volume \"%s\" is mapped; unmap it first",
					volume->name);
	else if (!f.keeper && !may_discard(target))
		s->err = ash_error_make(ASH_E_STATE,
					"volume \"%s\" may have changes that are in no snapshot; "
					"snapshot it first, or discard them with --force",
					volume->name);
	return f;
}

static void import_increment(struct ash_session *s, struct ash_stream *stream,
			     const struct ash_transfer_target *target)
{
	const Pb__Volume *volume = ash_session_find(s, target->volume);
	struct footing f = check_increment(s, stream, volume, target);
	uint64_t id = volume ? volume->id : 0;

	if (!volume)
		s->err = ash_error_make(ASH_E_NOT_FOUND,
					"volume \"%s\" not found, and the stream has only the "
					"changes since \"%s\"; import the full stream first",
					target->volume, stream->names.base_name);
	else if (target->replace)
		ash_session_hold_replaced(s, volume);
	ash_session_open_target(s, 0, f.base, stream->size_bytes);
	receive(s, stream, f.base_id);
	ash_session_refresh(s); /* hours may have passed */
	volume = ash_session_find(s, target->volume);
	if (volume && volume->id != id) {
		s->err =
			ash_error_make(ASH_E_STATE,
				       "another volume was named \"%s\" during the import; nothing "
				       "was changed",
				       target->volume);
		return;
	}
	f = check_increment(s, stream, volume, target);
	if (target->replace)
		ash_target_publish(s, target, stream);
	else
		ash_session_publish_onto(s, id, target->force ? 0 : f.keeper, stream);
}

struct ash_error ash_transfer_import(const struct ash_transfer_env *env, struct ash_stream_io *in,
				     const struct ash_transfer_target *target,
				     struct ash_transfer_result *ret_result)
{
	struct ash_stream stream = {.io = in};
	struct ash_error err = ash_stream_read_begin(&stream);
	struct ash_session s;

	if (ash_failed(&err))
		return err;
	if (target->like && *stream.names.base_id)
		return ash_error_make(ASH_E_USAGE,
				      "--like: an increment already shares the blocks of "
				      "its base; omit the option");
	ash_session_begin(&s, env, "import");
	s.incomplete = ash_content_is_incomplete(stream.names.id);
	if (target->snapshot)
		snprintf(stream.names.name, sizeof(stream.names.name), "%s", target->snapshot);
	ash_session_require_free(&s, stream.names.name, "choose another snapshot name with --name");
	if (ash_session_ok(&s))
		(*stream.names.base_id ? import_increment : import_full)(&s, &stream, target);
	if (ash_session_ok(&s))
		*ret_result = ash_session_result(&s, stream.names.name);
	return ash_session_end(&s);
}

struct ash_error ash_transfer_copy(const struct ash_transfer_env *env, const char *source,
				   const struct ash_transfer_target *target,
				   struct ash_transfer_result *ret_result)
{
	struct ash_transfer_target placed = *target;
	const Pb__Volume *volume;
	struct ash_session s;
	struct ash_delta delta;

	if (target->replace && !strcmp(source, target->volume))
		return ash_error_make(ASH_E_USAGE, "volume \"%s\" cannot replace itself", source);
	ash_session_begin(&s, env, "copy");
	ash_target_check_name(&s, target);
	volume = ash_session_find(&s, source);
	if (volume && !placed.pool && !placed.replace && !placed.like)
		placed.pool = volume->pool;
	ash_session_open_source(&s, ASH_SIDE_SOURCE, source);
	delta = ash_session_delta(&s);
	ash_target_open(&s, &placed, delta.size_bytes);
	ash_target_fill(&s, ash_delta_source, &delta);
	ash_target_publish(&s, &placed, NULL);
	if (ash_session_ok(&s))
		*ret_result = ash_session_result(&s, "");
	return ash_session_end(&s);
}

// SPDX-License-Identifier: MIT
/*
 * The transfers that write: import and copy. Both fill a temporary volume and publish it with one
 * command, so a failure leaves the target as it was.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "sdc/transfer/session.h"

static uint64_t only_pool(struct ash_session *s)
{
	if (ash_session_ok(s) && s->map->n_pools != 1)
		s->err = ash_error_make(ASH_E_USAGE,
					"there are %zu storage pools; name one with --pool",
					s->map->n_pools);
	return ash_session_ok(s) ? s->map->pools[0]->id : 0;
}

static void receive(struct ash_session *s, struct ash_stream *stream)
{
	struct ash_stream_extent extent = {0};
	struct ash_pump *pump;
	void *buffer;

	if (!ash_session_ok(s))
		return;
	buffer = ash_xcalloc(1, ASH_STREAM_DATA_MAX);
	pump = ash_pump_new(s->side[ASH_SIDE_TARGET].open, s->env);
	while (ash_session_ok(s)) {
		s->err = ash_stream_read(stream, buffer, &extent);
		if (!ash_session_ok(s) || !extent.bytes)
			break;
		s->err = ash_pump_write(pump, &extent);
		ash_meter_advance(&s->meter, &extent);
	}
	s->err = ash_pump_finish(pump, &s->err);
	free(buffer);
	ash_session_close_target(s);
}

static void import_full(struct ash_session *s, struct ash_stream *stream,
			const struct ash_transfer_target *target)
{
	ash_session_require_free(s, target->volume, "a full stream creates a new volume");
	if (ash_session_ok(s) && !strcmp(target->volume, stream->names.name))
		s->err = ash_error_make(ASH_E_EXISTS,
					"the snapshot is also called \"%s\"; rename it with --name",
					target->volume);
	ash_session_open_target(s, target->pool ? target->pool : only_pool(s), 0,
				stream->size_bytes);
	receive(s, stream);
	ash_session_publish(s, target->volume, &stream->names);
}

static bool is_mapped(const Pb__Map *map, uint64_t volume)
{
	for (size_t i = 0; i < map->n_mappings; i++)
		if (map->mappings[i]->volume == volume)
			return true;
	return false;
}

/* Checks that the increment applies to @volume and loses nothing. Returns the base's id. */
static uint64_t check_increment(struct ash_session *s, const struct ash_stream *stream,
				const Pb__Volume *volume, bool force)
{
	char id[ASH_STREAM_ID_BYTES];
	bool preserved = force, damaged = false;
	uint64_t base = 0;

	if (!volume)
		return 0;
	for (size_t i = 0; i < s->map->n_volumes; i++) {
		const Pb__Volume *v = s->map->volumes[i];

		if (v == volume || v->vtree != volume->vtree || !ash_is_pristine(v))
			continue;
		ash_content_id(s->map, v, id);
		if (!strcmp(id, stream->names.base_id) && v->size <= stream->size_bytes)
			base = v->id;
		damaged |= v->damaged_version != 0;
		preserved |= v->layer == volume->layer;
	}
	if (!base && damaged)
		s->err = ash_error_make(ASH_E_STATE,
					"the stream has the changes since \"%s\", but a data loss "
					"may have changed the snapshots of \"%s\"; import a full "
					"stream as a new volume",
					stream->names.base_name, volume->name);
	else if (!base)
		s->err = ash_error_make(ASH_E_STATE,
					"wrong base: the stream has the changes since \"%s\", and "
					"\"%s\" has no unmodified import of that snapshot",
					stream->names.base_name, volume->name);
	else if (is_mapped(s->map, volume->id))
		s->err = ash_error_make(ASH_E_IN_USE, "volume \"%s\" is mapped; unmap it first",
					volume->name);
	else if (!preserved)
		s->err = ash_error_make(ASH_E_STATE,
					"volume \"%s\" may have changes that are in no snapshot; "
					"snapshot it first, or discard them with --force",
					volume->name);
	return base;
}

static void import_increment(struct ash_session *s, struct ash_stream *stream,
			     const struct ash_transfer_target *target)
{
	const Pb__Volume *volume = ash_session_find(s, target->volume);
	uint64_t base = check_increment(s, stream, volume, target->force);
	uint64_t id = volume ? volume->id : 0;

	if (!volume)
		s->err = ash_error_make(ASH_E_NOT_FOUND,
					"volume \"%s\" not found, and the stream has only the "
					"changes since \"%s\"; import the full stream first",
					target->volume, stream->names.base_name);
	ash_session_open_target(s, 0, base, stream->size_bytes);
	receive(s, stream);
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
	check_increment(s, stream, volume, target->force);
	ash_session_publish_onto(s, volume ? volume->id : 0, &stream->names);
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
	ash_session_begin(&s, env, "import");
	if (target->snapshot)
		snprintf(stream.names.name, sizeof(stream.names.name), "%s", target->snapshot);
	ash_session_require_free(&s, stream.names.name, "choose another snapshot name with --name");
	if (ash_session_ok(&s))
		(*stream.names.base_id ? import_increment : import_full)(&s, &stream, target);
	if (ash_session_ok(&s)) {
		ret_result->progress = s.meter.progress;
		memcpy(ret_result->snapshot, stream.names.name, sizeof(ret_result->snapshot));
	}
	return ash_session_end(&s);
}

struct ash_error ash_transfer_copy(const struct ash_transfer_env *env, const char *source,
				   const char *name, uint64_t pool,
				   struct ash_transfer_result *ret_result)
{
	const Pb__Volume *volume;
	struct ash_session s;
	struct ash_delta delta;

	ash_session_begin(&s, env, "copy");
	ash_session_require_free(&s, name, "choose another name for the copy");
	volume = ash_session_find(&s, source);
	if (volume && !pool)
		pool = volume->pool;
	ash_session_open_source(&s, ASH_SIDE_SOURCE, source);
	delta = ash_session_delta(&s);
	ash_session_open_target(&s, pool, 0, delta.size_bytes);
	if (ash_session_ok(&s)) {
		struct ash_pump *pump = ash_pump_new(s.side[ASH_SIDE_TARGET].open, env);

		s.err = ash_delta_read(&delta, &s.meter, ash_pump_write, pump);
		s.err = ash_pump_finish(pump, &s.err);
	}
	ash_session_close_target(&s);
	ash_session_publish(&s, name, NULL);
	if (ash_session_ok(&s))
		*ret_result = (struct ash_transfer_result){.progress = s.meter.progress};
	return ash_session_end(&s);
}

// SPDX-License-Identifier: MIT
/* The transfers that only read: diff and export. */
#include <string.h>

#include "sdc/transfer/session.h"

static void open_sources(struct ash_session *s, const struct ash_transfer_source *source)
{
	const Pb__Volume *v = ash_session_find(s, source->name);
	const Pb__Volume *base = source->base ? ash_session_find(s, source->base) : NULL;

	if (v && base && (base == v || base->vtree != v->vtree))
		s->err = ash_error_make(
			ASH_E_STATE, "--from %s: expected another snapshot in the tree of \"%s\"",
			source->base, source->name);
	ash_session_open_source(s, ASH_SIDE_SOURCE, source->name);
	if (source->base)
		ash_session_open_source(s, ASH_SIDE_BASE, source->base);
}

/* Reverted blocks appear in no list of changes. */
static void check_intact(struct ash_session *s, const char *name, const char *advice)
{
	const Pb__Volume *base = name ? ash_session_find(s, name) : NULL;

	if (base && base->damaged_version && ash_session_ok(s))
		s->err = ash_error_make(ASH_E_STATE,
					"--from %s: a data loss may have changed the base, so an "
					"increment would not fit its copies; %s a new snapshot "
					"without --from",
					base->name, advice);
}

struct ash_error ash_transfer_diff(const struct ash_transfer_env *env,
				   const struct ash_transfer_source *source, ash_change_fn *visit,
				   void *arg)
{
	struct ash_session s;
	struct ash_delta delta;

	ash_session_begin(&s, env, "diff");
	open_sources(&s, source);
	check_intact(&s, source->base, "list");
	delta = ash_session_delta(&s);
	if (ash_session_ok(&s))
		s.err = ash_delta_walk(&delta, env, visit, arg);
	ash_session_check_intact(&s);
	return ash_session_end(&s);
}

static void check_base(struct ash_session *s, const struct ash_transfer_source *source)
{
	const Pb__Volume *v = ash_session_find(s, source->name);
	const Pb__Volume *base = ash_session_find(s, source->base);

	if (!v || !base)
		return;
	if (!ash_is_pristine(base))
		s->err = ash_error_make(
			ASH_E_STATE,
			"--from %s: the base must be a snapshot that was never mapped writable",
			base->name);
	else if (base->size > v->size)
		s->err = ash_error_make(ASH_E_STATE, "--from %s: the base is larger than \"%s\"",
					base->name, v->name);
	check_intact(s, source->base, "export");
}

static struct ash_error write_extent(void *stream, const struct ash_stream_extent *extent)
{
	return ash_stream_write(stream, extent);
}

static void write_stream(struct ash_session *s, struct ash_stream_io *out)
{
	const struct ash_session_volume *source = &s->side[ASH_SIDE_SOURCE];
	const struct ash_session_volume *base = &s->side[ASH_SIDE_BASE];
	struct ash_delta delta = ash_session_delta(s);
	struct ash_stream stream = {.io = out, .size_bytes = delta.size_bytes};

	memcpy(stream.names.id, source->content_id, sizeof(stream.names.id));
	memcpy(stream.names.name, source->content_name, sizeof(stream.names.name));
	memcpy(stream.names.base_id, base->content_id, sizeof(stream.names.base_id));
	memcpy(stream.names.base_name, base->content_name, sizeof(stream.names.base_name));
	s->meter.record = &stream;
	s->err = ash_stream_write_begin(&stream);
	if (ash_session_ok(s))
		s->err = ash_delta_read(&delta, &s->meter, write_extent, &stream);
	ash_session_check_intact(s);
	if (ash_session_ok(s))
		s->err = ash_stream_write_end(&stream);
	s->meter.record = NULL;
}

struct ash_error ash_transfer_export(const struct ash_transfer_env *env,
				     const struct ash_transfer_source *source,
				     struct ash_stream_io *out,
				     struct ash_transfer_result *ret_result)
{
	struct ash_session s;

	ash_session_begin(&s, env, "export");
	if (source->base)
		check_base(&s, source);
	open_sources(&s, source);
	if (source->base && ash_session_ok(&s)) /* again: from here on, the mappings block a loss */
		check_base(&s, source);
	if (ash_session_ok(&s))
		write_stream(&s, out);
	if (ash_session_ok(&s))
		*ret_result = ash_session_result(&s, s.side[ASH_SIDE_SOURCE].content_name);
	return ash_session_end(&s);
}

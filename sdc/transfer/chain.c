// SPDX-License-Identifier: MIT
#include "sdc/transfer/chain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/clean.h"
#include "sdc/transfer/flatten.h"
#include "sdc/transfer/stream_fd.h"
#include "sdc/transfer/target.h"

struct link {
	const char *path;
	struct ash_stream_fd in;
	struct ash_stream stream;
};

struct chain {
	struct link *links;
	struct link **order; /* oldest first */
	size_t count;	     /* of open links */
	uint64_t file_bytes;
	bool incomplete;
};

static struct ash_error in_file(const struct link *link, struct ash_error err)
{
	if (ash_failed(&err))
		ash_error_wrap(&err, "%.200s: ", link->path);
	return err;
}

static struct ash_error add_link(struct chain *c, const struct ash_transfer_env *env,
				 const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	struct link *link = &c->links[c->count];
	struct ash_error err;
	struct stat status;

	if (fd < 0)
		return ash_error_make(ASH_E_NOT_FOUND, "%.200s: %s", path, strerror(errno));
	c->order[c->count++] = link;
	c->file_bytes += fstat(fd, &status) ? 0 : (uint64_t)status.st_size;
	link->path = path;
	link->stream.io = &link->in.io;
	ash_stream_fd_init(&link->in, fd, env);
	err = ash_stream_read_begin(&link->stream);
	c->incomplete |= !ash_failed(&err) && ash_content_is_incomplete(link->stream.names.id);
	return in_file(link, err);
}

static bool has_base(const struct chain *c, const struct link *link)
{
	for (size_t i = 0; i < c->count; i++)
		if (!strcmp(c->links[i].stream.names.id, link->stream.names.base_id))
			return true;
	return !*link->stream.names.base_id;
}

static struct ash_error sort_links(struct chain *c)
{
	const char *base = "";

	for (const struct link *link = c->links; link < c->links + c->count; link++)
		if (!has_base(c, link))
			return in_file(
				link,
				ash_error_make(
					ASH_E_INVALID,
					"the stream has the changes since \"%s\", and none of the files has that snapshot",
					link->stream.names.base_name));
	for (size_t placed = 0; placed < c->count; placed++) {
		struct link *displaced = c->order[placed];
		size_t next = placed;

		while (next < c->count && strcmp(c->order[next]->stream.names.base_id, base) != 0)
			next++;
		if (next == c->count)
			return in_file(
				displaced,
				ash_error_make(
					ASH_E_INVALID,
					"the stream does not continue the chain; give one full stream and each of its successive increments once"));
		c->order[placed] = c->order[next];
		c->order[next] = displaced;
		base = c->order[placed]->stream.names.id;
	}
	return ash_error_ok();
}

static struct ash_error open_chain(struct chain *c, const struct ash_transfer_env *env,
				   char *const *paths, size_t count)
{
	struct ash_error err = count ? ash_error_ok() : ash_error_make(ASH_E_USAGE, "no files");

	c->links = ash_xcalloc(count + 1, sizeof(*c->links));
	c->order = ash_xcalloc(count + 1, sizeof(*c->order));
	for (size_t i = 0; i < count && !ash_failed(&err); i++)
		err = add_link(c, env, paths[i]);
	return ash_failed(&err) ? err : sort_links(c);
}

static void close_chain(struct chain *c)
{
	for (size_t i = 0; i < c->count; i++)
		close(c->links[i].in.fd);
	free(c->links);
	free(c->order);
}

static struct ash_stream *newest(const struct chain *c)
{
	return &c->order[c->count - 1]->stream;
}

static struct ash_error read_link(struct link *link, struct ash_meter *meter,
				  struct ash_flattener *f)
{
	ash_auto_free void *buffer = ash_xcalloc(1, ASH_STREAM_DATA_MAX);
	uint64_t start = meter->progress.done_bytes;
	struct ash_error err = ash_error_ok();
	struct ash_stream_extent extent = {0};

	link->stream.skipped = ash_meter_skip;
	link->stream.skipped_arg = meter;
	while (!ash_failed(&err)) {
		err = in_file(link, ash_stream_read(&link->stream, buffer, &extent));
		if (ash_failed(&err) || !extent.bytes)
			break;
		err = ash_flatten(f, &extent);
		meter->progress.data_bytes = f->data_bytes;
		ash_meter_advance(meter,
				  &(struct ash_stream_extent){start, link->stream.position, NULL});
		if (!ash_failed(&err))
			err = ash_io_status(meter->env, "", 0);
	}
	return err;
}

static struct ash_error read_chain(void *source, struct ash_meter *meter, ash_sink_fn *sink,
				   void *arg)
{
	struct ash_error err = ash_error_ok();
	struct chain *c = source;
	struct ash_flattener f;

	meter->progress.size_bytes = c->file_bytes;
	ash_flattener_init(&f, newest(c)->size_bytes, sink, arg);
	for (size_t i = c->count; i-- > 0 && !ash_failed(&err);) {
		f.oldest = !i;
		err = read_link(c->order[i], meter, &f);
	}
	ash_flattener_done(&f);
	return err;
}

static struct ash_error ignore(void *arg, const struct ash_stream_extent *extent)
{
	return ash_error_ok();
}

struct ash_error ash_chain_verify(const struct ash_transfer_env *env, char *const *paths,
				  size_t count, struct ash_transfer_result *ret_result)
{
	struct ash_meter meter = {.env = env};
	struct chain c = {0};
	struct ash_error err = open_chain(&c, env, paths, count);

	if (!ash_failed(&err))
		err = read_chain(&c, &meter, ignore, NULL);
	if (!ash_failed(&err)) {
		*ret_result = (struct ash_transfer_result){.progress = meter.progress};
		ret_result->incomplete = c.incomplete || meter.progress.unreadable_bytes;
		memcpy(ret_result->snapshot, newest(&c)->names.name, sizeof(ret_result->snapshot));
	}
	close_chain(&c);
	return err;
}

static void restore(struct ash_session *s, struct chain *c,
		    const struct ash_transfer_target *target)
{
	struct ash_stream result = *newest(c);
	uint64_t variant = 0;

	s->incomplete = c->incomplete;
	if (target->snapshot) {
		snprintf(result.names.name, sizeof(result.names.name), "%s", target->snapshot);
		ash_session_require_free(s, target->snapshot, "choose another name with --name");
	}
	ash_target_open(s, target, result.size_bytes);
	ash_target_fill(s, read_chain, c);
	for (size_t i = 0; i < c->count; i++)
		variant ^= c->links[i].stream.checksum;
	if (s->incomplete)
		ash_content_mark_incomplete(result.names.id, variant);
	ash_target_publish(s, target, target->snapshot ? &result : NULL);
}

struct ash_error ash_chain_restore(const struct ash_transfer_env *env, char *const *paths,
				   size_t count, const struct ash_transfer_target *target,
				   struct ash_transfer_result *ret_result)
{
	struct chain c = {0};
	struct ash_error err = open_chain(&c, env, paths, count);
	struct ash_session s;

	if (!ash_failed(&err) && target->snapshot && !strcmp(target->snapshot, target->volume))
		err = ash_error_make(ASH_E_USAGE, "--name must differ from the volume's name");
	if (!ash_failed(&err)) {
		ash_session_begin(&s, env, "restore");
		restore(&s, &c, target);
		if (ash_session_ok(&s))
			*ret_result = ash_session_result(&s, newest(&c)->names.name);
		err = ash_session_end(&s);
	}
	close_chain(&c);
	return err;
}

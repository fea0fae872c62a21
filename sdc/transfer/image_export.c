// SPDX-License-Identifier: MIT
/* Exporting a volume as a raw disk or a qcow2 image. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "sdc/transfer/qemu.h"
#include "sdc/transfer/session.h"
#include "sdc/transfer/stream_fd.h"

struct raw_output {
	struct ash_stream_fd out;
	const char *zeros; /* ASH_STREAM_DATA_MAX bytes; NULL in a new file, which gets holes */
	uint64_t position;
};

static struct ash_error put(struct raw_output *o, const void *data, size_t bytes)
{
	int status = ash_stream_io_put(&o->out.io, data, bytes);

	o->position += bytes;
	if (status && status != -ECANCELED)
		return ash_error_make(ASH_E_STATE, "cannot write the image: %s", strerror(-status));
	return ash_io_status(o->out.env, "write", status);
}

static struct ash_error skip_to(struct raw_output *o, uint64_t offset)
{
	struct ash_error err = ash_error_ok();

	if (!o->zeros && lseek(o->out.fd, (off_t)offset, SEEK_SET) < 0)
		return ash_error_make(ASH_E_STATE, "cannot seek in the image: %s", strerror(errno));
	while (o->zeros && o->position < offset && !ash_failed(&err))
		err = put(o, o->zeros, MIN(offset - o->position, ASH_STREAM_DATA_MAX));
	return err;
}

static struct ash_error write_extent(void *arg, const struct ash_stream_extent *extent)
{
	struct ash_error err = skip_to(arg, extent->offset);

	return ash_failed(&err) ? err : put(arg, extent->data, extent->bytes);
}

static void write_raw(struct ash_session *s, const struct ash_transfer_image *image)
{
	ash_auto_free char *zeros = image->name ? NULL : ash_xcalloc(1, ASH_STREAM_DATA_MAX);
	const struct ash_delta delta = ash_session_delta(s);
	struct raw_output o = {.zeros = zeros};

	if (image->name && ftruncate(image->fd, (off_t)delta.size_bytes)) {
		s->err = ash_error_make(ASH_E_STATE, "cannot give the file the volume's size: %s",
					strerror(errno));
		return;
	}
	ash_stream_fd_init(&o.out, image->fd, s->env);
	s->err = ash_delta_read(&delta, &s->meter, write_extent, &o);
	if (ash_session_ok(s))
		s->err = skip_to(&o, delta.size_bytes);
	ash_stream_fd_done(&o.out);
}

static void write_through_qemu(struct ash_session *s, const struct ash_transfer_image *image)
{
	ash_auto_free char *name = ash_qemu_name(image->name);
	const struct ash_delta delta = ash_session_delta(s);
	struct ash_qemu *q = NULL;

	s->err = ash_qemu_create(s->env, image->format, name, delta.size_bytes);
	if (ash_session_ok(s))
		s->err = ash_qemu_open(s->env, image->format, name, true, &q);
	if (!ash_session_ok(s))
		return;
	s->err = ash_delta_read(&delta, &s->meter, ash_qemu_write, q);
	s->err = ash_qemu_close(q, &s->err);
}

struct ash_error ash_transfer_export_image(const struct ash_transfer_env *env, const char *source,
					   const struct ash_transfer_image *image,
					   struct ash_transfer_result *ret_result)
{
	struct ash_session s;

	ash_session_begin(&s, env, "export");
	ash_session_open_source(&s, ASH_SIDE_SOURCE, source);
	if (ash_session_ok(&s) && s.incomplete && !env->unreadable)
		s.err = ash_error_make(ASH_E_STATE,
				       "\"%s\" is incomplete or damaged, which an image cannot "
				       "record; to export it anyway, add --skip-unreadable",
				       source);
	if (ash_session_ok(&s))
		(!strcmp(image->format, "raw") ? write_raw : write_through_qemu)(&s, image);
	ash_session_check_intact(&s);
	if (ash_session_ok(&s))
		*ret_result = ash_session_result(&s, "");
	return ash_session_end(&s);
}

// SPDX-License-Identifier: MIT
/* Pipelined reads and writes of an image, through libnbd and a private qemu-nbd. */
#include <dlfcn.h>
#include <errno.h>
#include <inttypes.h>
#include <libnbd.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/un.h>

#include "common/base/clean.h"
#include "sdc/transfer/disk.h"
#include "sdc/transfer/qemu.h"

#define QUEUE_DEPTH 8
#define POLL_MS 100
#define STATUS_BYTES (1ULL << 31) /* per block status request */

/* libnbd is loaded at first use: it needs libxml2 and ICU, which would slow every command down. */
/* clang-format off */
#define NBD_CALLS(X) \
	X(create) X(close) X(get_error) X(get_errno) X(add_meta_context) X(aio_connect_socket) \
	X(aio_is_connecting) X(get_size) X(poll) X(aio_command_completed) X(aio_block_status) \
	X(aio_pread) X(aio_pwrite) X(aio_flush)
/* clang-format on */
#define DECLARE(name) typeof(nbd_##name) *(name);
#define RESOLVE(name) found &= (nbd.name = dlsym(library, "nbd_" #name)) != NULL;

static struct {
	NBD_CALLS(DECLARE)
	bool loaded;
} nbd;

struct request {
	int64_t cookie;
	uint64_t offset, bytes;
	char buffer[ASH_STREAM_DATA_MAX];
};

struct ash_qemu {
	const struct ash_transfer_env *env;
	struct ash_child server;
	struct nbd_handle *handle;
	struct ash_error err;
	bool writable;
	uint64_t size_bytes, submitted, retired;
	/* Of an image that is read. */
	struct ash_disk_reader reader;
	uint32_t *status; /* the last reply: pairs of a length and flags */
	size_t status_count;
	uint64_t requested_bytes; /* the end of the last read */
	struct request requests[QUEUE_DEPTH];
};

static void load_library(void)
{
	void *library = dlopen("libnbd.so.0", RTLD_NOW);
	bool found = true;

	if (!library)
		return;
	NBD_CALLS(RESOLVE)
	nbd.loaded = found;
}

static bool is_ok(const struct ash_qemu *q)
{
	return !ash_failed(&q->err);
}

/* After a failed call of libnbd. Ends the server, whose messages usually have the cause. */
static void fail(struct ash_qemu *q, const char *operation, uint64_t offset)
{
	char what[200];

	snprintf(what, sizeof(what), "cannot %s the image at offset %" PRIu64 " (%.120s)",
		 operation, offset, nbd.get_error() ?: "qemu-nbd has ended");
	kill(q->server.pid, SIGKILL);
	q->err = ash_qemu_failure(q->env, &q->server, ash_child_wait(&q->server, q->env, NULL),
				  what);
}

/* Return: false if the connection has failed. */
static bool poll_once(struct ash_qemu *q)
{
	bool alive = nbd.poll(q->handle, POLL_MS) >= 0 || nbd.get_errno() == EINTR;

	q->err = ash_io_status(q->env, "", 0);
	return alive;
}

static void await(struct ash_qemu *q, int64_t cookie, const char *operation, uint64_t offset)
{
	while (is_ok(q)) {
		int done = cookie < 0 ? -1 : nbd.aio_command_completed(q->handle, (uint64_t)cookie);

		if (done > 0)
			return;
		if (done < 0 || !poll_once(q))
			fail(q, operation, offset);
	}
}

static void retire_oldest(struct ash_qemu *q)
{
	struct request *r = &q->requests[q->retired++ % QUEUE_DEPTH];

	await(q, r->cookie, q->writable ? "write" : "read", r->offset);
	if (is_ok(q) && !q->writable)
		q->err = ash_disk_pass(&q->reader, r->offset, r->buffer, r->bytes);
}

static void drain(struct ash_qemu *q)
{
	while (q->retired < q->submitted)
		retire_oldest(q);
}

/* Writes an extent with data, and reads one without. */
static void submit(struct ash_qemu *q, const struct ash_stream_extent *e)
{
	struct request *r = &q->requests[q->submitted % QUEUE_DEPTH];

	if (q->submitted - q->retired == QUEUE_DEPTH)
		retire_oldest(q);
	if (!is_ok(q))
		return;
	q->submitted++;
	r->offset = e->offset;
	r->bytes = e->bytes;
	if (e->data)
		r->cookie = nbd.aio_pwrite(q->handle, memcpy(r->buffer, e->data, e->bytes),
					   e->bytes, e->offset, NBD_NULL_COMPLETION, 0);
	else
		r->cookie = nbd.aio_pread(q->handle, r->buffer, e->bytes, e->offset,
					  NBD_NULL_COMPLETION, 0);
}

struct ash_error ash_qemu_write(void *arg, const struct ash_stream_extent *extent)
{
	struct ash_qemu *q = arg;

	submit(q, extent);
	return q->err;
}

/* ---------------------------------------------------------------- reading */

static int on_status(void *arg, const char *context, uint64_t offset, uint32_t *entries,
		     size_t count, int *error)
{
	struct ash_qemu *q = arg;

	q->status = ash_xrealloc(q->status, (count + 1) * sizeof(*entries));
	q->status_count = count;
	memcpy(q->status, entries, count * sizeof(*entries));
	return 0;
}

/* An image's extents can start and end at any sector, so neighbours may share a block. */
static void read_range(struct ash_qemu *q, uint64_t start, uint64_t end)
{
	struct ash_stream_extent e =
		ash_disk_next(MAX(start, q->requested_bytes), end, q->size_bytes);

	for (; e.bytes && is_ok(q); e = ash_disk_next(q->requested_bytes, end, q->size_bytes)) {
		submit(q, &e);
		q->requested_bytes = e.offset + e.bytes;
	}
}

/* Reads the data that one block status reply describes. Returns where that ends. */
static uint64_t read_from(struct ash_qemu *q, uint64_t start)
{
	const nbd_extent_callback callback = {.callback = on_status, .user_data = q};
	uint64_t at = start, bytes = MIN(q->size_bytes - start, STATUS_BYTES);

	q->status_count = 0;
	await(q, nbd.aio_block_status(q->handle, bytes, start, callback, NBD_NULL_COMPLETION, 0),
	      "map", start);
	for (size_t i = 0; i + 1 < q->status_count && is_ok(q); i += 2) {
		if (!(q->status[i + 1] & LIBNBD_STATE_ZERO))
			read_range(q, at, at + q->status[i]);
		at += q->status[i];
	}
	if (at == start && is_ok(q))
		q->err = ash_error_make(ASH_E_STATE, "qemu-nbd sent an empty block status");
	return MIN(at, q->size_bytes);
}

struct ash_error ash_qemu_read(void *source, struct ash_meter *meter, ash_sink_fn *sink, void *arg)
{
	struct ash_qemu *q = source;

	q->reader = (struct ash_disk_reader){meter, sink, arg};
	for (uint64_t at = 0; at < q->size_bytes && is_ok(q);) {
		at = read_from(q, at);
		drain(q);
		ash_meter_advance(meter, &(struct ash_stream_extent){.offset = at});
	}
	return q->err;
}

/* ---------------------------------------------------------------- the server */

/* The socket's name is gone before the server starts, so no other process can reach the image. */
static int connect_privately(int listener, int client)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char directory[] = "/tmp/ashlar-XXXXXX";
	int status = 0;

	if (listener < 0 || client < 0 || !mkdtemp(directory))
		return -errno;
	snprintf(address.sun_path, sizeof(address.sun_path), "%s/nbd", directory);
	if (bind(listener, (struct sockaddr *)&address, sizeof(address)) || listen(listener, 1) ||
	    connect(client, (struct sockaddr *)&address, sizeof(address)))
		status = -errno;
	unlink(address.sun_path);
	rmdir(directory);
	return status;
}

/* Unless it knows a VHD's creator, QEMU takes the size from the geometry, which is rounded down. */
static char *vhd_options(const char *name)
{
	static const char start[] = "driver=vpc,force_size_calc=current_size,file.filename=";
	char *options = ash_xcalloc(1, sizeof(start) + 2 * strlen(name));

	for (char *at = stpcpy(options, start); *name; name++) {
		if (*name == ',')
			*at++ = ',';
		*at++ = *name;
	}
	return options;
}

static struct ash_error start_server(struct ash_qemu *q, const char *driver, const char *name,
				     int client)
{
	/* Socket activation names the server's process id, which the shell knows. */
	static const char script[] = "export LISTEN_PID=$$ LISTEN_FDS=1; exec qemu-nbd \"$@\"";
	const char *mode = q->writable ? "--cache=writeback" : "--read-only";
	const char *argv[] = {"/bin/sh", "-c", script, "sh", mode, "-f", driver, name, NULL};
	ash_auto_free char *vhd = !strcmp(driver, "vpc") ? vhd_options(name) : NULL;
	const char *vhd_argv[] = {"/bin/sh", "-c", script, "sh", mode, "--image-opts", vhd, NULL};
	ash_auto_close int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int status = connect_privately(listener, client);

	if (status)
		return ash_error_make(ASH_E_STATE, "cannot create a socket in /tmp: %s",
				      strerror(-status));
	return ash_child_start(&q->server, vhd ? vhd_argv : argv, listener);
}

/* Takes @client. */
static void negotiate(struct ash_qemu *q, int client)
{
	int64_t size = -1;

	if (!nbd.aio_connect_socket(q->handle, client)) {
		while (is_ok(q) && nbd.aio_is_connecting(q->handle) && poll_once(q))
			continue;
		size = nbd.get_size(q->handle);
	}
	if (size >= 0) {
		q->size_bytes = (uint64_t)size;
		return;
	}
	kill(q->server.pid, SIGKILL);
	q->err = ash_qemu_failure(q->env, &q->server, ash_child_wait(&q->server, q->env, NULL),
				  "cannot open the image");
}

struct ash_error ash_qemu_open(const struct ash_transfer_env *env, const char *driver,
			       const char *name, bool writable, struct ash_qemu **ret_image)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct ash_qemu *q;
	int client;

	pthread_once(&once, load_library);
	if (!nbd.loaded)
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "this format needs libnbd.so.0; install the package libnbd0 "
				      "(Debian) or libnbd (RHEL)");
	q = ash_xcalloc(1, sizeof(*q));
	q->env = env;
	q->writable = writable;
	q->handle = nbd.create();
	client = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (!q->handle || nbd.add_meta_context(q->handle, LIBNBD_CONTEXT_BASE_ALLOCATION))
		q->err = ash_error_make(ASH_E_INTERNAL, "%.400s", nbd.get_error());
	else
		q->err = start_server(q, driver, name, client);
	if (is_ok(q))
		negotiate(q, client);
	else
		ash_clean_close(&client);
	if (!is_ok(q))
		return ash_qemu_close(q, &q->err);
	*ret_image = q;
	return q->err;
}

uint64_t ash_qemu_size_bytes(const struct ash_qemu *q)
{
	return q->size_bytes;
}

struct ash_error ash_qemu_close(struct ash_qemu *q, const struct ash_error *err)
{
	struct ash_error first;

	if (ash_failed(err))
		q->err = *err;
	drain(q);
	if (is_ok(q) && q->writable)
		await(q, nbd.aio_flush(q->handle, NBD_NULL_COMPLETION, 0), "flush", 0);
	nbd.close(q->handle); /* the server ends with its only connection */
	if (q->server.pid && !is_ok(q))
		kill(q->server.pid, SIGKILL);
	if (q->server.pid)
		ash_child_wait(&q->server, q->env, NULL);
	first = q->err;
	free(q->status);
	free(q);
	return first;
}

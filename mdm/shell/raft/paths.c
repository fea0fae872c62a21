// SPDX-License-Identifier: MIT
/*
 * Raft over redundant networks. Raft tolerates duplicates and its traffic is small, so every
 * message goes to all addresses of a member. Losing a network needs no detection and no election.
 *
 * libraft's I/O keeps one connection per member id, and never transmits the recipient's id. Each
 * extra address therefore gets an alias id. Each extra local address gets a listening transport.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/endpoint.h"
#include "mdm/shell/raft/raft_int.h"

#define FIRST_ALIAS (UINT64_MAX - MDM_RAFT_PATHS_MAX)

/* One message on its way. @req completes when the last copy has. */
struct fanout {
	struct mdm_raft *r;
	struct raft_io_send *req;
	raft_io_send_cb cb;
	unsigned pending, generation;
	struct raft_io_send copy[MDM_RAFT_PATHS_MAX]; /* indexed like r->path */
};

/* ------------------------------------------------------------ sending */

static void fanout_put(struct fanout *f)
{
	if (--f->pending)
		return;
	f->cb(f->req, 0);
	free(f);
}

static void on_sent(struct raft_io_send *copy, int status)
{
	struct fanout *f = copy->data;
	struct raft_path *path = &f->r->path[copy - f->copy];

	if (f->generation == f->r->path_generation && !f->r->closing && path->down != !!status) {
		path->down = status != 0;
		ash_log(status ? ASH_LOG_WARN : ASH_LOG_NOTICE,
			"event=raft_path state=%s address=%s", status ? "down" : "up",
			path->address);
	}
	fanout_put(f);
}

void raft_paths_send(struct mdm_raft *r, struct raft_io_send *req, const struct raft_message *msg,
		     raft_io_send_cb cb)
{
	struct fanout *f = NULL;

	for (size_t i = 0; i < r->paths; i++) {
		struct raft_message copy = *msg;

		if (r->path[i].member != msg->server_id)
			continue;
		if (!f) {
			f = ash_xcalloc(1, sizeof(*f));
			f->r = r;
			f->req = req;
			f->cb = cb;
			f->pending = 1;
			f->generation = r->path_generation;
		}
		if (strcmp(r->path[i].address, msg->server_address) != 0)
			copy.server_id = FIRST_ALIAS + i;
		copy.server_address = r->path[i].address;
		f->copy[i].data = f;
		f->pending += r->send_io(&r->io, &f->copy[i], &copy, on_sent) == 0;
	}
	if (f)
		fanout_put(f);
	else if (r->send_io(&r->io, req, msg, cb))
		cb(req, RAFT_NOCONNECTION);
}

bool raft_paths_is_retired(const struct mdm_raft *r, raft_id id, const char *address)
{
	return id >= FIRST_ALIAS && (id - FIRST_ALIAS >= r->paths ||
				     strcmp(r->path[id - FIRST_ALIAS].address, address) != 0);
}

bool mdm_raft_path_is_down(const struct mdm_raft *r, const char *address)
{
	for (size_t i = 0; i < r->paths; i++)
		if (!strcmp(r->path[i].address, address))
			return r->path[i].down;
	return false;
}

/* ------------------------------------------------------------ listening */

static void on_accept(struct raft_uv_transport *t, raft_id id, const char *address,
		      struct uv_stream_s *stream)
{
	raft_hear_accept(t->data, id, address, stream);
}

static void on_listener_closed(struct raft_uv_transport *t)
{
	raft_uv_tcp_close(t);
	free(t);
}

/* libraft gives no reason for a failed bind, and frees handles that are still closing. */
static struct ash_error try_bind(struct raft_path *path)
{
	struct ash_error err = ash_error_ok();
	struct ash_endpoint at;
	int fd;

	if (ash_endpoint_parse_numeric(path->address, 0, &at, &err))
		return err;
	fd = ash_sock_listen(&at, &path->port, &err);
	if (fd >= 0)
		close(fd);
	return err;
}

static struct ash_error listen_on(struct mdm_raft *r, struct raft_path *path)
{
	struct ash_error err = try_bind(path);
	struct raft_uv_transport *t;
	int rv;

	if (ash_failed(&err))
		return err;
	t = ash_xcalloc(1, sizeof(*t));
	t->version = 1;
	t->data = r;
	rv = raft_uv_tcp_init(t, &r->uv);
	if (rv) {
		free(t);
		return ash_error_make(ASH_E_INTERNAL, "%s", raft_strerror(rv));
	}
	rv = t->init(t, r->id, path->address);
	if (!rv)
		rv = t->listen(t, on_accept);
	if (rv) {
		t->close(t, on_listener_closed);
		return ash_error_make(ASH_E_STATE, "%s", raft_strerror(rv));
	}
	path->listener = t;
	return ash_error_ok();
}

void mdm_raft_listen(struct mdm_raft *r)
{
	for (struct raft_path *path = r->path; path < r->path + r->paths; path++) {
		struct ash_error err;

		if (path->member != r->id || path->listener || !strcmp(path->address, r->address))
			continue;
		err = listen_on(r, path);
		if (ash_failed(&err) && !path->down)
			ash_log(ASH_LOG_WARN, "event=listen_failed address=%s why=\"%s\"",
				path->address, err.message);
		path->down = ash_failed(&err);
	}
}

bool raft_paths_listens_on(const struct mdm_raft *r, uint16_t port)
{
	for (size_t i = 0; i < r->paths; i++)
		if (r->path[i].listener && r->path[i].port == port)
			return true;
	return port == r->port;
}

void mdm_raft_set_paths(struct mdm_raft *r, const struct mdm_raft_member *paths, size_t count)
{
	/* Established connections outlive their listener. */
	for (size_t i = 0; i < r->paths; i++)
		if (r->path[i].listener)
			r->path[i].listener->close(r->path[i].listener, on_listener_closed);
	r->path_generation++;
	r->paths = count < MDM_RAFT_PATHS_MAX ? count : MDM_RAFT_PATHS_MAX;
	for (size_t i = 0; i < r->paths; i++) {
		r->path[i] = (struct raft_path){.member = paths[i].id};
		snprintf(r->path[i].address, sizeof(r->path[i].address), "%s", paths[i].address);
	}
	mdm_raft_listen(r);
}

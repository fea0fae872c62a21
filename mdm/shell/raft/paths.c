// SPDX-License-Identifier: MIT
/*
 * Raft over redundant networks. Raft tolerates duplicates and its traffic is small, so every
 * message goes to all addresses of a member. Losing a network needs no detection and no election.
 *
 * libraft's I/O keeps one connection per member id, and never transmits the recipient's id. Each
 * extra address therefore gets an alias id. Each extra local address gets a listener.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/endpoint.h"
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
	bool current = false; /* else the member has moved, and the table has yet to follow */

	for (size_t i = 0; i < r->paths; i++)
		current |= !strcmp(r->path[i].address, msg->server_address);
	for (size_t i = 0; current && i < r->paths; i++) {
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
		f->pending += raft_transport_send(r, &f->copy[i], &copy, on_sent) == 0;
	}
	if (f)
		fanout_put(f);
	else if (raft_transport_send(r, req, msg, cb))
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

void mdm_raft_listen(struct mdm_raft *r)
{
	for (struct raft_path *path = r->path; path < r->path + r->paths; path++) {
		struct ash_error err = ash_error_ok();

		if (path->member != r->id || path->listener || !strcmp(path->address, r->address))
			continue;
		path->listener = raft_listener_open(r, path->address, &err);
		if (ash_failed(&err) && !path->down)
			ash_log(ASH_LOG_WARN, "event=listen_failed address=%s why=\"%s\"",
				path->address, err.message);
		path->down = ash_failed(&err);
	}
}

void mdm_raft_set_paths(struct mdm_raft *r, const struct mdm_raft_member *paths, size_t count)
{
	/* Established connections outlive their listener. */
	for (size_t i = 0; i < r->paths; i++)
		raft_listener_close(r->path[i].listener);
	r->path_generation++;
	r->paths = count < MDM_RAFT_PATHS_MAX ? count : MDM_RAFT_PATHS_MAX;
	for (size_t i = 0; i < r->paths; i++) {
		r->path[i] = (struct raft_path){.member = paths[i].id};
		snprintf(r->path[i].address, sizeof(r->path[i].address), "%s", paths[i].address);
	}
	mdm_raft_listen(r);
}

// SPDX-License-Identifier: MIT
/*
 * Whose messages the log hears, and one answer of libraft that is put right. Everybody can connect
 * to the Raft port: a host that has become part of another system, an MDM that was given up, a
 * stranger. libraft believes them all, and ends the process on a message that makes no sense.
 */
#include <malloc.h>
#include <stdio.h>
#include <string.h>

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/uuid.h"
#include "common/io/endpoint.h"
#include "mdm/core/mdm.h"
#include "mdm/shell/raft/raft_int.h"

/* ------------------------------------------------------------ who may connect */

/* Numbers of members are the same in every system. So what a member says of itself when it connects
 * is its address, "/", and the system's UUID. */
static int init_transport(struct raft_uv_transport *t, raft_id id, const char *address)
{
	struct mdm_raft *r = ash_container_of(t, struct mdm_raft, transport);
	struct ash_endpoint at;
	struct ash_error err;
	char uuid[ASH_UUID_TEXT];

	if (!ash_endpoint_parse_numeric(address, 0, &at, &err))
		r->port = at.port;
	snprintf(r->own, sizeof(r->own), "%s/%s", address, ash_uuid_format(r->system, uuid));
	return r->init_transport(t, id, r->own);
}

/* Versions before that one give their address only. While MDMs are upgraded one by one, those that
 * are not yet are heard by their number and address in the log's configuration. */
static bool is_older_member(const struct mdm_raft *r, raft_id id, const char *address)
{
	const struct raft_configuration *conf = &r->raft.configuration;

	for (unsigned i = 0; i < conf->n; i++)
		if (conf->servers[i].id == id)
			return !strcmp(conf->servers[i].address, address);
	return false;
}

/* It tries again five times a second. */
static void say_refused(struct mdm_raft *r, const char *address)
{
	static const uint8_t anybody[16];

	if (ash_log_limit_pass(&r->refused, anybody, uv_hrtime()))
		ash_log(ASH_LOG_WARN,
			"event=raft_peer_refused peer=%.100s why=\"not a known member of "
			"this system\"",
			address);
}

static void on_accept(struct raft_uv_transport *t, raft_id id, const char *address,
		      struct uv_stream_s *stream)
{
	struct mdm_raft *r = ash_container_of(t, struct mdm_raft, transport);
	/* libraft gives on what came, and takes for granted that it has an end. */
	bool ends = memchr(address, '\0', malloc_usable_size((void *)(uintptr_t)address));
	const char *theirs = ends ? strchr(address, '/') : NULL;
	char plain[64];

	if (!theirs && is_older_member(r, id, address)) {
		r->accept(t, id, address, stream);
		return;
	}
	if (!theirs || strcmp(theirs, strchr(r->own, '/'))) {
		say_refused(r, ends ? address : "?");
		uv_close((uv_handle_t *)stream, (uv_close_cb)raft_free);
		return;
	}
	snprintf(plain, sizeof(plain), "%.*s", (int)(theirs - address), address);
	r->accept(t, id, plain, stream);
}

static int listen_for(struct raft_uv_transport *t, raft_uv_accept_cb accept)
{
	struct mdm_raft *r = ash_container_of(t, struct mdm_raft, transport);

	r->accept = accept;
	return r->listen(t, on_accept);
}

void raft_hear_transport(struct mdm_raft *r)
{
	r->init_transport = r->transport.init;
	r->transport.init = init_transport;
	r->listen = r->transport.listen;
	r->transport.listen = listen_for;
}

/* ------------------------------------------------------------ messages */

/* As libraft would have to, if it took no message. */
static void drop(struct raft_message *msg)
{
	if (msg->type == RAFT_IO_APPEND_ENTRIES && msg->append_entries.entries) {
		raft_free(msg->append_entries.entries[0].batch);
		raft_free(msg->append_entries.entries);
	} else if (msg->type == RAFT_IO_INSTALL_SNAPSHOT) {
		raft_configuration_close(&msg->install_snapshot.conf);
		raft_free(msg->install_snapshot.data.base);
	}
}

/* MDMs that were given up when one went on alone may come back, with votes and entries of theirs:
 * they belong to another log, though they know our address. */
static void on_recv(struct raft_io *io, struct raft_message *msg)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);

	if (msg->server_id >> MDM_EPOCH_SHIFT != r->raft.id >> MDM_EPOCH_SHIFT) {
		drop(msg);
		return;
	}
	r->hearing = msg->type == RAFT_IO_APPEND_ENTRIES;
	if (r->hearing)
		r->heard_to = msg->append_entries.prev_log_index + msg->append_entries.n_entries;
	r->recv(io, msg);
	r->hearing = false;
}

/*
 * libraft 0.15 answers a heartbeat with the end of its own log. Behind what the leader has named
 * there may be entries of a leader that died. The new one would count them as its own: it sends
 * nothing more to that member, and what they would have to agree on never is.
 */
static int send_io(struct raft_io *io, struct raft_io_send *req, const struct raft_message *msg,
		   raft_io_send_cb cb)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);
	struct raft_message mine = *msg;

	/* Nor does it look, when it has installed a snapshot, whether there still is a leader to be
	 * told: the address would be nonsense. */
	if (!r->hearing && msg->type == RAFT_IO_APPEND_ENTRIES_RESULT &&
	    r->raft.state != RAFT_FOLLOWER)
		return RAFT_NOCONNECTION;
	if (r->hearing && mine.type == RAFT_IO_APPEND_ENTRIES_RESULT &&
	    !mine.append_entries_result.rejected &&
	    mine.append_entries_result.last_log_index > r->heard_to)
		mine.append_entries_result.last_log_index = r->heard_to;
	return r->send_io(io, req, &mine, cb);
}

static int start_io(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct mdm_raft *r = ash_container_of(io, struct mdm_raft, io);

	r->recv = recv;
	return r->start_io(io, msecs, tick, on_recv);
}

void raft_hear_io(struct mdm_raft *r)
{
	r->start_io = r->io.start;
	r->io.start = start_io;
	r->send_io = r->io.send;
	r->io.send = send_io;
}

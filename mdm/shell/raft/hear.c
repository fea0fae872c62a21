// SPDX-License-Identifier: MIT
/*
 * Who may connect to the Raft port. Everybody can try: a host that has become part of another
 * system, an MDM that was given up, a stranger. libraft believes them all, and ends the process on
 * a message that makes no sense.
 */
#include <malloc.h>
#include <stdio.h>
#include <string.h>

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/uuid.h"
#include "common/io/endpoint.h"
#include "mdm/shell/raft/raft_int.h"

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

void raft_hear_accept(struct mdm_raft *r, raft_id id, const char *address,
		      struct uv_stream_s *stream)
{
	struct raft_uv_transport *t = &r->transport;
	/* libraft gives on what came, and takes for granted that it has an end. */
	bool ends = memchr(address, '\0', malloc_usable_size((void *)(uintptr_t)address));
	const char *theirs = ends ? strchr(address, '/') : NULL;
	char plain[64];

	if (ends && !theirs && is_older_member(r, id, address)) {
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

static void on_accept(struct raft_uv_transport *t, raft_id id, const char *address,
		      struct uv_stream_s *stream)
{
	raft_hear_accept(ash_container_of(t, struct mdm_raft, transport), id, address, stream);
}

/* libraft redials forever. */
static int connect_to(struct raft_uv_transport *t, struct raft_uv_connect *req, raft_id id,
		      const char *address, raft_uv_connect_cb cb)
{
	struct mdm_raft *r = ash_container_of(t, struct mdm_raft, transport);

	if (raft_paths_is_retired(r, id, address))
		return RAFT_NOCONNECTION;
	return r->connect(t, req, id, address, cb);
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
	r->connect = r->transport.connect;
	r->transport.connect = connect_to;
}

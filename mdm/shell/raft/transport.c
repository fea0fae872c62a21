// SPDX-License-Identifier: MIT
/* libraft's transport interface over link.c: listening, dialling and resending. */
#include <errno.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/uuid.h"
#include "common/io/host/endpoint.h"
#include "mdm/shell/raft/raft_int.h"

#define ACCEPTS_PER_TURN 8

struct raft_listener {
	uv_poll_t poll;
	struct mdm_raft *r;
	int fd;
};

static struct mdm_raft *raft_of(struct raft_uv_transport *t)
{
	return ash_container_of(t, struct mdm_raft, transport);
}

static void on_acceptable(uv_poll_t *poll, int status, int events)
{
	struct raft_listener *l = ash_container_of(poll, struct raft_listener, poll);

	for (int i = 0; i < ACCEPTS_PER_TURN; i++) {
		int fd = accept4(l->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

		if (fd < 0) {
			if (errno != EAGAIN)
				uv_poll_stop(poll); /* until the next raft_transport_tick() */
			return;
		}
		raft_link_open(l->r, fd, NULL, 0);
	}
}

static void resume(struct raft_listener *l)
{
	if (l && !uv_is_active((uv_handle_t *)&l->poll))
		uv_poll_start(&l->poll, UV_READABLE, on_acceptable);
}

struct raft_listener *raft_listener_open(struct mdm_raft *r, const char *address,
					 struct ash_error *ret_err)
{
	struct raft_listener *l;
	struct ash_endpoint at;
	int fd = ash_endpoint_parse_numeric(address, 0, &at, ret_err)
			 ? -1
			 : ash_sock_listen_control(&at, ret_err);

	if (fd < 0)
		return NULL;
	l = ash_xcalloc(1, sizeof(*l));
	l->r = r;
	l->fd = fd;
	if (uv_poll_init(&r->uv, &l->poll, fd)) {
		*ret_err = ash_error_make(ASH_E_INTERNAL, "cannot poll the socket at %s", address);
		close(fd);
		free(l);
		return NULL;
	}
	resume(l);
	return l;
}

static void on_listener_closed(uv_handle_t *handle)
{
	free(ash_container_of((uv_poll_t *)handle, struct raft_listener, poll));
}

void raft_listener_close(struct raft_listener *l)
{
	if (!l)
		return;
	uv_close((uv_handle_t *)&l->poll, on_listener_closed);
	close(l->fd);
}

/* Member ids repeat in other systems, so a member introduces itself as "ADDRESS/SYSTEM-UUID". */
static int transport_init(struct raft_uv_transport *t, raft_id id, const char *address)
{
	struct mdm_raft *r = raft_of(t);
	char uuid[ASH_UUID_TEXT];

	snprintf(r->own, sizeof(r->own), "%s/%s", address, ash_uuid_format(r->system, uuid));
	return 0;
}

static int transport_listen(struct raft_uv_transport *t, raft_uv_accept_cb accept)
{
	struct mdm_raft *r = raft_of(t);
	struct ash_error err;

	r->accept = accept;
	r->listener = raft_listener_open(r, r->address, &err);
	return r->listener ? 0 : RAFT_IOERR;
}

static int transport_connect(struct raft_uv_transport *t, struct raft_uv_connect *request,
			     raft_id id, const char *address, raft_uv_connect_cb cb)
{
	struct mdm_raft *r = raft_of(t);
	struct sockaddr_storage addr;
	struct ash_endpoint to;
	struct ash_error err;
	socklen_t bytes;
	int fd;

	/* libraft redials forever, even an address that was removed. */
	if (raft_paths_is_retired(r, id, address) ||
	    ash_endpoint_parse_numeric(address, 0, &to, &err))
		return RAFT_NOCONNECTION;
	bytes = ash_sock_address(&to, &addr);
	fd = socket(addr.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return RAFT_NOCONNECTION;
	if (connect(fd, (struct sockaddr *)&addr, bytes) && errno != EINPROGRESS) {
		close(fd);
		return RAFT_NOCONNECTION;
	}
	request->cb = cb;
	return raft_link_open(r, fd, request, id);
}

static void on_transport_closed(uv_handle_t *handle)
{
	struct mdm_raft *r = handle->data;

	if (r->transport_closed)
		r->transport_closed(&r->transport);
}

/* @cb must come from the loop, which closing a handle ensures. */
static void transport_close(struct raft_uv_transport *t, raft_uv_transport_close_cb cb)
{
	struct mdm_raft *r = raft_of(t);

	r->transport_closed = cb;
	uv_idle_init(&r->uv, &r->transport_closer);
	r->transport_closer.data = r;
	uv_close((uv_handle_t *)&r->transport_closer, on_transport_closed);
	raft_listener_close(r->listener);
	r->listener = NULL;
	raft_links_expire(r);
}

void raft_transport_init(struct mdm_raft *r)
{
	ash_list_init(&r->links);
	r->transport = (struct raft_uv_transport){.version = 1,
						  .init = transport_init,
						  .listen = transport_listen,
						  .connect = transport_connect,
						  .close = transport_close};
}

void raft_transport_tick(struct mdm_raft *r)
{
	raft_links_expire(r);
	resume(r->listener);
	for (size_t i = 0; i < r->paths; i++)
		resume(r->path[i].listener);
}

/* ------------------------------------------------------------ resending */

struct resend {
	struct mdm_raft *r;
	struct raft_io_send attempt, *request;
	raft_io_send_cb cb;
	struct raft_message msg;
	char address[64];
	bool repeated;
};

static void on_attempt(struct raft_io_send *attempt, int status)
{
	struct resend *s = attempt->data;

	if (status == RAFT_IOERR && !s->repeated && !s->r->closing) {
		s->repeated = true;
		if (!s->r->send_io(&s->r->io, attempt, &s->msg, on_attempt))
			return;
	}
	s->cb(s->request, status);
	free(s);
}

/* libraft notices a closed link only when a write fails. Links between followers are idle until
 * an election, where that lost message would cost a whole round. */
int raft_transport_send(struct mdm_raft *r, struct raft_io_send *request,
			const struct raft_message *msg, raft_io_send_cb cb)
{
	struct resend *s;
	int rv;

	if (msg->type == RAFT_INSTALL_SNAPSHOT ||
	    (msg->type == RAFT_APPEND_ENTRIES && msg->append_entries.n_entries))
		return r->send_io(&r->io, request, msg, cb);
	s = ash_xcalloc(1, sizeof(*s));
	*s = (struct resend){.r = r, .attempt.data = s, .request = request, .cb = cb, .msg = *msg};
	snprintf(s->address, sizeof(s->address), "%s", msg->server_address);
	s->msg.server_address = s->address;
	rv = r->send_io(&r->io, &s->attempt, &s->msg, on_attempt);
	if (rv)
		free(s);
	return rv;
}

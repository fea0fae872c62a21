// SPDX-License-Identifier: MIT
#include "common/io/control/ctl_server.h"

#include <errno.h>
#include <ev.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/io/control/ctl_stream.h"
#include "common/io/host/acceptor.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/local_sock.h"
#include "common/io/host/sock.h"
#include "common/tls/credentials.h"

/* The first request (HELLO) comes from somebody not known yet. */
#define FIRST_MAX 65536u
/* What large requests that are not complete may take together. */
#define LARGE_MAX (256u << 20)
#define FIRST_WITHIN_NS 30000000000ull
#define RESTRICTED_PEERS_MAX 1024
#define SWEEP_S 5.

struct ash_ctl_server {
	struct ev_loop *loop;
	const struct ash_ctl_server_events *events;
	void *arg;
	struct ash_acceptor acceptor;
	ev_timer sweep;
	struct ash_list peers;
	struct ash_list large; /* those that sent much, the newest piece last */
	struct ash_log_limit limit;
	const struct ash_credentials *own;
	struct ash_list restricted; /* oldest first */
	unsigned restricted_count;
	uint8_t dscp;
};

struct ash_ctl_peer {
	struct ash_ctl_stream stream;
	struct ash_list link, large, restricted;
	struct ash_ctl_server *srv;
	void *owner;
	uint64_t since_ns;
	bool spoke, takes_parts;
	struct ash_endpoint from;
	char name[64];
};

static struct ash_ctl_peer *peer_of(struct ash_ctl_stream *s)
{
	return ash_container_of(s, struct ash_ctl_peer, stream);
}

static void lift_restriction(struct ash_ctl_peer *peer)
{
	peer->srv->restricted_count -= !ash_list_empty(&peer->restricted);
	ash_list_remove(&peer->restricted);
	peer->stream.rx_max = ASH_FRAME_REQUEST_MAX_BYTES;
	peer->stream.queue_max = ASH_CTL_QUEUE_BYTES;
	peer->stream.sends_parts = peer->takes_parts;
}

void ash_ctl_peer_restrict(struct ash_ctl_peer *peer, bool restricted)
{
	struct ash_ctl_server *srv = peer->srv;

	if (!restricted)
		lift_restriction(peer);
	if (!restricted || !ash_list_empty(&peer->restricted))
		return;
	peer->stream.queue_max = peer->stream.rx_max = FIRST_MAX;
	peer->stream.sends_parts = false;
	ash_list_push_back(&srv->restricted, &peer->restricted);
	if (++srv->restricted_count <= RESTRICTED_PEERS_MAX || !srv->own || !srv->own->authorities)
		return;
	peer = ash_list_first(&srv->restricted, struct ash_ctl_peer, restricted);
	lift_restriction(peer);
	ash_ctl_stream_end(&peer->stream, -ENOBUFS, "too many unauthenticated connections");
}

static void peer_free(struct ash_ctl_peer *peer)
{
	lift_restriction(peer);
	ash_ctl_stream_done(&peer->stream);
	ash_list_remove(&peer->link);
	ash_list_remove(&peer->large);
	free(peer);
}

static void log_end(struct ash_ctl_peer *peer)
{
	struct ash_ctl_server *srv = peer->srv;

	if ((peer->stream.bad || peer->stream.reason == -ENOBUFS) &&
	    ash_log_limit_pass(&srv->limit, peer->from.ip, ash_clock_ns()))
		ash_log(ASH_LOG_WARN, "event=control_peer_closed peer=%s why=\"%s\"", peer->name,
			peer->stream.why);
}

static void on_end(struct ash_ctl_stream *s)
{
	struct ash_ctl_peer *peer = peer_of(s);

	log_end(peer);
	peer->srv->events->on_close(peer->srv->arg, peer);
	peer_free(peer);
}

static void on_frame(struct ash_ctl_stream *s, int type, const uint8_t *body, size_t bytes)
{
	struct ash_ctl_peer *peer = peer_of(s);
	Pb__Request *req;

	if (!peer->spoke)
		lift_restriction(peer);
	peer->spoke = true;
	if (type != ASH_FRAME_REQUEST) {
		s->bad = true;
		ash_ctl_stream_end(s, -EBADMSG, "it sends something other than requests");
		return;
	}
	req = (Pb__Request *)ash_ctl_unpack(&pb__request__descriptor, body, bytes);
	if (!req) {
		s->bad = true;
		ash_ctl_stream_end(s, -EBADMSG, "a request cannot be decoded");
		return;
	}
	if (req->r_case == PB__REQUEST__R_HELLO) {
		peer->takes_parts = req->hello->version_max >= ASH_CTL_VERSION_PARTS;
		s->sends_parts = peer->takes_parts && ash_list_empty(&peer->restricted);
	}
	peer->srv->events->on_request(peer->srv->arg, peer, req);
	pb__request__free_unpacked(req, NULL);
}

/* Each may have a large request under way, but all together must not take the host's memory: those
 * go that have not got on for the longest time. Thousands are connected, and few are listed here.
 */
static void on_large(struct ash_ctl_stream *s)
{
	struct ash_ctl_peer *self = peer_of(s);
	struct ash_list *large = &self->srv->large;
	size_t bytes = 0;

	ash_list_remove(&self->large);
	ash_list_push_back(large, &self->large);
	ash_list_each_safe(it, large) {
		struct ash_ctl_peer *peer = ash_container_of(it, struct ash_ctl_peer, large);

		if (peer->stream.ending || peer->stream.rx_room <= ASH_CTL_KEEP_BYTES)
			ash_list_remove(&peer->large);
		else
			bytes += peer->stream.rx_room;
	}
	ash_list_each_safe(it, large) {
		struct ash_ctl_peer *peer = ash_container_of(it, struct ash_ctl_peer, large);

		if (bytes <= LARGE_MAX || peer == self)
			return;
		bytes -= peer->stream.rx_room;
		ash_list_remove(&peer->large);
		ash_ctl_stream_end(&peer->stream, -ENOBUFS,
				   "too many concurrent large requests, and this one was too slow");
	}
}

static const struct ash_ctl_stream_events stream_events = {
	.on_frame = on_frame, .on_end = on_end, .on_large = on_large};

static void take(struct ash_acceptor *acceptor, int fd, const struct sockaddr_storage *from)
{
	struct ash_ctl_server *srv = ash_container_of(acceptor, struct ash_ctl_server, acceptor);
	struct ash_ctl_peer *peer = ash_xcalloc(1, sizeof(*peer));

	peer->srv = srv;
	peer->since_ns = ash_clock_ns();
	ash_sock_endpoint(from, &peer->from);
	ash_endpoint_text(&peer->from, peer->name, sizeof(peer->name));
	ash_ctl_stream_init(&peer->stream, srv->loop, fd, false, &stream_events);
	if (srv->dscp)
		ash_sock_set_dscp(fd, srv->dscp);
	peer->stream.offer_tls = srv->own;
	ash_list_init(&peer->restricted);
	ash_ctl_peer_restrict(peer, true);
	ash_list_push_back(&srv->peers, &peer->link);
	ash_list_init(&peer->large);
	peer->owner = srv->events->on_open(srv->arg, peer);
	if (!peer->owner)
		peer_free(peer);
}

/* Who connects and says nothing must not hold a descriptor for ever. */
static void on_sweep(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct ash_ctl_server *srv = ash_container_of(timer, struct ash_ctl_server, sweep);

	ash_list_each(it, &srv->peers) {
		struct ash_ctl_peer *peer = ash_container_of(it, struct ash_ctl_peer, link);

		if (!ash_list_empty(&peer->restricted) &&
		    ash_clock_ns() - peer->since_ns > FIRST_WITHIN_NS)
			ash_ctl_stream_end(&peer->stream, -ETIMEDOUT, "no request received");
	}
}

struct ash_ctl_server *ash_ctl_server_new(struct ev_loop *loop, const struct ash_endpoint *at,
					  const struct ash_ctl_server_events *events, void *arg,
					  struct ash_error *ret_err)
{
	struct ash_ctl_server *srv;
	int fd = ash_sock_listen_control(at, ret_err);

	if (fd < 0)
		return NULL;
	srv = ash_xcalloc(1, sizeof(*srv));
	srv->loop = loop;
	srv->events = events;
	srv->arg = arg;
	srv->acceptor =
		(struct ash_acceptor){.name = "control", .on_accept = take, .reserve_fds = true};
	ash_list_init(&srv->peers);
	ash_list_init(&srv->large);
	ash_list_init(&srv->restricted);
	ev_timer_init(&srv->sweep, on_sweep, SWEEP_S, SWEEP_S);
	ash_acceptor_start(&srv->acceptor, loop, fd);
	ev_timer_start(loop, &srv->sweep);
	return srv;
}

void ash_ctl_server_free(struct ash_ctl_server *srv)
{
	if (!srv)
		return;
	while (!ash_list_empty(&srv->peers)) {
		struct ash_ctl_peer *peer = ash_list_first(&srv->peers, struct ash_ctl_peer, link);

		srv->events->on_close(srv->arg, peer);
		peer_free(peer);
	}
	ash_acceptor_close(&srv->acceptor);
	ev_timer_stop(srv->loop, &srv->sweep);
	free(srv);
}

uint16_t ash_ctl_server_port(const struct ash_ctl_server *srv)
{
	struct sockaddr_storage addr = {0};
	socklen_t n = sizeof(addr);
	struct ash_endpoint ep;

	if (getsockname(srv->acceptor.fd, (struct sockaddr *)&addr, &n))
		return 0;
	ash_sock_endpoint(&addr, &ep);
	return ep.port;
}

void ash_ctl_server_set_dscp(struct ash_ctl_server *srv, uint8_t dscp)
{
	if (srv->dscp == dscp)
		return;
	srv->dscp = dscp;
	ash_list_each(it, &srv->peers)
		ash_sock_set_dscp(ash_container_of(it, struct ash_ctl_peer, link)->stream.fd, dscp);
}

void ash_ctl_server_offer_tls(struct ash_ctl_server *srv, const struct ash_credentials *own)
{
	srv->own = own;
}

const struct ash_tls *ash_ctl_peer_tls(const struct ash_ctl_peer *peer)
{
	return peer->stream.tls;
}

void *ash_ctl_peer_owner(struct ash_ctl_peer *peer)
{
	return peer->owner;
}

const char *ash_ctl_peer_name(const struct ash_ctl_peer *peer)
{
	return peer->name;
}

int64_t ash_ctl_peer_uid(const struct ash_ctl_peer *peer)
{
	return ash_local_peer_uid(peer->stream.fd);
}

size_t ash_ctl_peer_backlog(const struct ash_ctl_peer *peer)
{
	return peer->stream.queued;
}

void ash_ctl_peer_reply(struct ash_ctl_peer *peer, const Pb__Reply *reply)
{
	Pb__Error error = PB__ERROR__INIT;
	Pb__Reply instead = PB__REPLY__INIT;

	if (ash_ctl_stream_send(&peer->stream, ASH_FRAME_REPLY, &reply->base) != -EMSGSIZE)
		return;
	error.code = ASH_E_INTERNAL;
	error.message =
		"the answer is larger than 64 MiB; ask for less at a time, or update the client";
	instead.id = reply->id;
	instead.error = &error;
	ash_ctl_stream_send(&peer->stream, ASH_FRAME_REPLY, &instead.base);
}

void ash_ctl_peer_push(struct ash_ctl_peer *peer, const Pb__Push *push)
{
	/* Without this push it would go on with old knowledge: it has to connect and ask anew. */
	if (ash_ctl_stream_send(&peer->stream, ASH_FRAME_PUSH, &push->base) == -EMSGSIZE)
		ash_ctl_stream_end(&peer->stream, -ENOBUFS,
				   "a push is larger than 64 MiB; update the client");
}

void ash_ctl_peer_close(struct ash_ctl_peer *peer)
{
	ash_ctl_stream_end(&peer->stream, 0, "closed");
}

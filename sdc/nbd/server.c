// SPDX-License-Identifier: MIT
/* Listening, exports, requests, the end. */
#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "sdc/nbd/server_int.h"

/* ------------------------------------------------------------ requests */

struct nbd_req *nbd_srv_req_get(struct nbd_conn *c)
{
	struct nbd_server *srv = c->srv;
	struct ash_list *l = ash_list_pop(&srv->free_reqs);
	struct nbd_req *req =
		l ? ash_container_of(l, struct nbd_req, link) : ash_xcalloc(1, sizeof(*req));

	/* At most REQS_CONN per connection are ever made. */
	ash_list_init(&req->link);
	req->conn = c;
	req->data_bytes = req->head_bytes = 0;
	c->reqs++;
	return req;
}

void nbd_srv_req_put(struct nbd_req *req)
{
	struct nbd_conn *c = req->conn;

	c->reqs--;
	sdc_buffers_put(&c->srv->buffers, &c->session, &req->buf);
	ash_list_push_front(&c->srv->free_reqs, &req->link);
}

/* ------------------------------------------------------------ exports */

void nbd_server_add(struct nbd_server *srv, struct sdc_export *exp)
{
	srv->exports = ash_xrealloc(srv->exports, (srv->export_count + 1) * sizeof(*srv->exports));
	srv->exports[srv->export_count++] = exp;
	srv->buffers.export_count++;
}

struct sdc_export *nbd_srv_export(struct nbd_server *srv, const char *name, size_t bytes)
{
	for (uint32_t i = 0; i < srv->export_count; i++) {
		struct sdc_export *e = srv->exports[i];

		if (!bytes || (strlen(e->name) == bytes && !memcmp(e->name, name, bytes)))
			return e;
	}
	return NULL;
}

/* ------------------------------------------------------------ listening */

bool nbd_srv_may_complain(struct nbd_server *srv, const char *kind)
{
	uint8_t key[16] = {0};

	memcpy(key, kind, strnlen(kind, sizeof(key)));
	return ash_log_limit_pass(&srv->limit, key, ash_clock_ns());
}

/* A host that is gone says nothing: without this its connections would count for ever. A client
 * that is only stopped is kept, its kernel answers. */
static void notice_death(int fd)
{
	int on = 1, idle = 30, interval = 5, count = 3;

	/* All fail on UNIX sockets, whose ends cannot vanish. */
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof(idle));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof(interval));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof(count));
}

void nbd_server_use_tls(struct nbd_server *srv, const struct nbd_tls_config *config)
{
	srv->tls = config;
}

void nbd_server_allow_tcp_write_back(struct nbd_server *srv, bool allow)
{
	srv->tcp_write_back = allow;
}

/* Unauthenticated connections must not lock clients out: the oldest gives way. */
static bool evict_unauthenticated(struct nbd_server *srv)
{
	ash_list_each(l, &srv->conns) {
		struct nbd_conn *c = ash_container_of(l, struct nbd_conn, link);

		if (nbd_conn_lacks_tls(c)) {
			nbd_conn_abort(c);
			nbd_conn_flush(c);
			return true;
		}
	}
	return false;
}

void nbd_server_accept(struct nbd_server *srv, int fd)
{
	uint32_t limit = MAX(CONNS_MAX, CONNS_EXPORT * srv->export_count);

	if (srv->stopping || (srv->stats.open >= limit && !evict_unauthenticated(srv))) {
		if (!srv->stopping && nbd_srv_may_complain(srv, "full"))
			ash_log(ASH_LOG_ERROR,
				"event=nbd_connection_refused open=%u note=\"the limit is "
				"%u; disconnect unused clients\"",
				srv->stats.open, limit);
		close(fd);
		return;
	}
	notice_death(fd);
	nbd_conn_new(srv, fd);
}

static void on_accept(struct ash_acceptor *acceptor, int fd, const struct sockaddr_storage *from)
{
	nbd_server_accept(ash_container_of(acceptor, struct nbd_listener, acceptor)->srv, fd);
}

void nbd_server_pause(struct nbd_server *srv, bool paused)
{
	srv->paused = paused;
	for (struct nbd_listener *l = srv->listeners; l; l = l->next)
		ash_acceptor_pause(&l->acceptor, paused);
}

void nbd_srv_accept_again(struct nbd_server *srv)
{
	for (struct nbd_listener *l = srv->listeners; l; l = l->next)
		ash_acceptor_retry(&l->acceptor);
}

/* Takes the listening socket over. */
static void listen_on(struct nbd_server *srv, int fd)
{
	struct nbd_listener *l = ash_xcalloc(1, sizeof(*l));

	l->acceptor = (struct ash_acceptor){.name = "nbd", .on_accept = on_accept};
	l->srv = srv;
	l->next = srv->listeners;
	srv->listeners = l;
	ash_acceptor_start(&l->acceptor, srv->loop, fd);
	ash_acceptor_pause(&l->acceptor, srv->paused);
}

struct ash_error nbd_server_listen_unix(struct nbd_server *srv, const char *path)
{
	struct ash_error err = ash_error_ok();
	int fd = ash_sock_listen_unix(path, &err);

	if (fd < 0)
		return err;
	listen_on(srv, fd);
	memcpy(srv->socket_path, path, strlen(path) + 1);
	return ash_error_ok();
}

struct ash_error nbd_server_listen_tcp(struct nbd_server *srv, const struct ash_endpoint *at)
{
	struct ash_error err = ash_error_ok();
	int fd = ash_sock_listen(at, NULL, &err);

	if (fd >= 0)
		listen_on(srv, fd);
	return err;
}

/* ------------------------------------------------------------ life */

struct nbd_server *nbd_server_new(struct ev_loop *loop)
{
	struct nbd_server *srv = ash_xcalloc(1, sizeof(*srv));

	srv->loop = loop;
	ash_list_init(&srv->conns);
	ash_list_init(&srv->dirty);
	ash_list_init(&srv->free_reqs);
	sdc_buffers_init(&srv->buffers, loop);
	nbd_batching_init(&srv->batching, loop);
	return srv;
}

static void drop_listeners(struct nbd_server *srv)
{
	struct nbd_listener *l;

	while ((l = srv->listeners)) {
		srv->listeners = l->next;
		ash_acceptor_close(&l->acceptor);
		free(l);
	}
	if (srv->socket_path[0])
		unlink(srv->socket_path);
	srv->socket_path[0] = '\0';
}

static void flush_dirty(struct nbd_server *srv)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&srv->dirty)))
		nbd_conn_flush(ash_container_of(l, struct nbd_conn, dirty));
}

void nbd_server_flush(struct nbd_server *srv)
{
	flush_dirty(srv);
	if (srv->stalled) {
		ash_list_each_safe(l, &srv->conns) {
			nbd_conn_resume(ash_container_of(l, struct nbd_conn, link));
		}
		flush_dirty(srv);
	}
	if (srv->stopping && ash_list_empty(&srv->conns) && srv->stopped) {
		void (*done)(void *) = srv->stopped;

		srv->stopped = NULL;
		done(srv->stopped_arg);
	}
}

void nbd_server_stop(struct nbd_server *srv, void (*done)(void *arg), void *arg)
{
	srv->stopping = true;
	srv->stopped = done;
	srv->stopped_arg = arg;
	drop_listeners(srv);
	ash_list_each(l, &srv->conns) {
		nbd_conn_end(ash_container_of(l, struct nbd_conn, link));
	}
}

void nbd_server_free(struct nbd_server *srv)
{
	struct ash_list *l;

	if (!srv)
		return;
	assert(ash_list_empty(&srv->conns));
	drop_listeners(srv);
	while ((l = ash_list_pop(&srv->free_reqs)))
		free(ash_container_of(l, struct nbd_req, link));
	sdc_buffers_done(&srv->buffers);
	free(srv->exports);
	nbd_batching_done(&srv->batching);
	free(srv);
}

void nbd_server_stats(const struct nbd_server *srv, struct nbd_server_stats *ret_stats)
{
	*ret_stats = srv->stats;
	ret_stats->bytes_held = srv->buffers.used_bytes;
	for (const struct nbd_listener *l = srv->listeners; l; l = l->next)
		ret_stats->accept_pauses += l->acceptor.backoffs;
}

// SPDX-License-Identifier: MIT
/* Listening sockets, and the sockets under connections. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/address.h"
#include "common/base/clean.h"
#include "common/io/host/sock.h"
#include "sdt/core/iscsi/iscsi.h"
#include "sdt/core/nvme/nvme.h"
#include "sdt/shell/daemon.h"
#include "sdt/shell/link.h"
#include "sdt/shell/tls.h"

#define READS_PER_TURN 8 /* then other connections have theirs */
#define OUT_IOVS 256
#define UNACKNOWLEDGED_MS 30000
#define DISCARD_BYTES (4u << 20)

struct socket {
	struct sdt_conn *conn;
	struct ev_loop *loop;
	ev_io readable, writable;
	int fd;
	struct sdt_tls *tls; /* NULL: plaintext */
};

/* ---------------------------------------------------------------- connections */

static void watch(struct socket *s, ev_io *w, bool wanted)
{
	if (wanted && !ev_is_active(w))
		ev_io_start(s->loop, w);
	else if (!wanted && ev_is_active(w))
		ev_io_stop(s->loop, w);
}

static void on_readable(struct ev_loop *loop, ev_io *w, int revents)
{
	struct socket *s = ash_container_of(w, struct socket, readable);

	if (s->tls) {
		for (int i = 0; i < READS_PER_TURN && sdt_tls_receive(s->tls); i++)
			continue;
		sdt_conn_touch(s->conn); /* the handshake may have output */
		return;
	}
	for (int i = 0; i < READS_PER_TURN; i++) {
		struct iovec iov[2] = {0};
		struct msghdr m = {.msg_iov = iov, .msg_iovlen = sdt_conn_input(s->conn, iov)};
		ssize_t bytes;

		if (!m.msg_iovlen) {
			sdt_conn_touch(s->conn);
			return;
		}
		bytes = recvmsg(s->fd, &m, MSG_DONTWAIT);
		if (bytes == 0 || (bytes < 0 && errno != EAGAIN && errno != EINTR))
			sdt_conn_close(s->conn);
		if (bytes <= 0)
			return;
		sdt_conn_received(s->conn, (size_t)bytes);
		if ((size_t)bytes < iov[0].iov_len + iov[1].iov_len)
			return;
	}
}

static void on_writable(struct ev_loop *loop, ev_io *w, int revents)
{
	sdt_conn_touch(ash_container_of(w, struct socket, writable)->conn);
}

/* True: output waits for the socket. */
static bool send_plain(struct socket *s)
{
	struct sdt_conn *conn = s->conn;
	struct iovec iov[OUT_IOVS];
	struct msghdr m = {.msg_iov = iov};

	while ((m.msg_iovlen = sdt_conn_output(conn, iov, OUT_IOVS))) {
		ssize_t bytes = sendmsg(s->fd, &m, MSG_NOSIGNAL | MSG_DONTWAIT);

		if (bytes >= 0)
			sdt_conn_sent(conn, (size_t)bytes);
		else if (errno == EAGAIN)
			break;
		else if (errno != EINTR)
			sdt_conn_close(conn);
	}
	return m.msg_iovlen != 0;
}

static void transmit(struct sdt_conn *conn)
{
	struct socket *s = conn->shell;
	struct iovec iov[2];

	watch(s, &s->writable, s->tls ? sdt_tls_transmit(s->tls) : send_plain(s));
	watch(s, &s->readable, sdt_conn_input(conn, iov) != 0);
}

static void disconnect(struct sdt_conn *conn)
{
	struct socket *s = conn->shell;

	watch(s, &s->readable, false);
	watch(s, &s->writable, false);
	sdt_tls_free(s->tls);
	/* Unread input would make close() send a reset, which drops the last replies. */
	recv(s->fd, NULL, DISCARD_BYTES, MSG_TRUNC | MSG_DONTWAIT);
	close(s->fd);
	free(s);
	conn->shell = NULL;
}

const struct sdt_transport sdt_sockets = {transmit, disconnect};

void sdt_portals_mark(struct sdt_daemon *d)
{
	uint8_t dscp = ash_reactor_port(d->client.reactor)->net->marking.tcp_dscp;

	if (d->dscp == dscp)
		return;
	d->dscp = dscp;
	ash_list_each(it, &d->node.conns) {
		const struct socket *s = ash_container_of(it, struct sdt_conn, link)->shell;

		if (s)
			ash_sock_set_dscp(s->fd, dscp);
	}
}

/* ---------------------------------------------------------------- listeners */

void sdt_host_text(const struct ash_endpoint *ep, char text[SDT_HOST_BYTES])
{
	bool v4 = ash_ip_is_v4(ep->ip);

	inet_ntop(v4 ? AF_INET : AF_INET6, v4 ? ep->ip + 12 : ep->ip, text, SDT_HOST_BYTES);
}

/* Whether a connection to a wildcard portal came to a floating one. */
static bool is_floating(const struct sdt_portal *portal, int fd, char ret_host[SDT_HOST_BYTES])
{
	struct sockaddr_storage address;
	socklen_t bytes = sizeof(address);
	struct ash_endpoint local;

	if (!sdt_ip_is_any(portal->local.ip) ||
	    getsockname(fd, (struct sockaddr *)&address, &bytes))
		return false;
	ash_sock_endpoint(&address, &local);
	sdt_host_text(&local, ret_host);
	return ash_floating_at(portal->daemon->node.view, ret_host);
}

static void on_accept(struct ash_acceptor *acceptor, int fd, const struct sockaddr_storage *from)
{
	struct sdt_portal *portal = ash_container_of(acceptor, struct sdt_portal, acceptor);
	struct socket *s = ash_xcalloc(1, sizeof(*s));
	char peer_host[SDT_HOST_BYTES], floating[SDT_HOST_BYTES];
	struct sdt_conn_address address = {portal->index, portal->host, peer_host,
					   (uint16_t)portal->pb.port, portal->kind};
	struct ash_endpoint peer;

	if (is_floating(portal, fd, floating))
		address = (struct sdt_conn_address){UINT_MAX, floating, peer_host,
						    portal->local.port, portal->kind};
	ash_sock_tune(fd, UNACKNOWLEDGED_MS);
	ash_sock_set_dscp(fd, portal->daemon->dscp);
	ash_sock_endpoint(from, &peer);
	sdt_host_text(&peer, peer_host);
	s->fd = fd;
	s->loop = portal->daemon->loop;
	ev_io_init(&s->readable, on_readable, fd, EV_READ);
	ev_io_init(&s->writable, on_writable, fd, EV_WRITE);
	s->conn = sdt_conn_new(&portal->daemon->node, portal->protocol, &address);
	s->conn->shell = s;
	if (sdt_conn_has_tls(s->conn))
		s->tls = sdt_tls_new(s->conn, fd);
	if (sdt_conn_has_tls(s->conn) && !s->tls)
		sdt_conn_fail(s->conn, "GnuTLS cannot start a session");
}

static struct ash_error parse(const char *text, uint16_t default_port,
			      struct ash_endpoint *ret_local, struct ash_endpoint *ret_advertised)
{
	ash_auto_free char *local = ash_xstrdup(text);
	char *advertised = strchr(local, '=');
	struct ash_error err = ash_error_ok();

	if (advertised)
		*advertised++ = '\0';
	if (ash_endpoint_parse(local, default_port, ret_local, &err))
		return err;
	*ret_advertised = *ret_local;
	if (advertised)
		ash_endpoint_parse(advertised, ret_local->port, ret_advertised, &err);
	return err;
}

/* It is not bound yet, because its adapter may appear later. A wildcard would hide its failure. */
static struct ash_error check_rdma(const struct sdt_daemon *d, const struct ash_endpoint *local,
				   const char *text)
{
	if (!local->port || ash_endpoint_is_loopback(local) || sdt_ip_is_any(local->ip))
		return ash_error_make(ASH_E_USAGE,
				      "--nvme-rdma %s: give the address of an RDMA adapter, and a "
				      "port other than 0",
				      text);
	if (local->ip[0] == 0xfe && (local->ip[1] & 0xc0) == 0x80)
		return ash_error_make(ASH_E_USAGE,
				      "--nvme-rdma %s: give an address that is not link-local",
				      text);
	for (const struct sdt_portal *p = d->portals; p < d->portals + d->portal_count; p++)
		if (p->kind == ASH_PORTAL_RDMA && p->local.port == local->port &&
		    memcmp(p->local.ip, local->ip, sizeof(local->ip)) == 0)
			return ash_error_make(ASH_E_USAGE, "--nvme-rdma %s is given twice", text);
	return ash_error_ok();
}

struct ash_error sdt_portal_add(struct sdt_daemon *d, const struct sdt_portal_kind *kind,
				const char *text)
{
	const struct sdt_protocol *protocol = kind->protocol;
	struct sdt_portal *portal = &d->portals[d->portal_count];
	struct ash_endpoint local = {0}, advertised = {0};
	struct ash_error err = parse(text, kind->default_port, &local, &advertised);
	uint16_t port;

	if (ash_failed(&err))
		return ash_error_make(ASH_E_USAGE, "--%s: %s", kind->option, err.message);
	if (d->portal_count == SDT_PORTALS_MAX)
		return ash_error_make(ASH_E_USAGE, "a node has at most %d portals",
				      SDT_PORTALS_MAX);
	*portal = (struct sdt_portal){
		.daemon = d, .protocol = protocol, .kind = kind->kind, .pb = PB__PORTAL__INIT};
	if (kind->kind == ASH_PORTAL_RDMA)
		err = check_rdma(d, &local, text);
	if (ash_failed(&err))
		return err;
	sdt_host_text(&advertised, portal->host);
	if (strcmp(portal->host, "0.0.0.0") == 0 || strcmp(portal->host, "::") == 0)
		return ash_error_make(
			ASH_E_USAGE,
			"--%s %s: initiators are sent to this address, so give one that "
			"they can reach, or %s=ADDRESS",
			kind->option, text, text);
	port = local.port;
	portal->fd = -1;
	if (kind->kind != ASH_PORTAL_RDMA)
		portal->fd = ash_sock_listen(&local, &port, &err);
	if (ash_failed(&err))
		return err;
	for (unsigned i = 0; i < d->portal_count; i++)
		portal->index +=
			d->portals[i].protocol == protocol && d->portals[i].kind == kind->kind;
	portal->local = local;
	portal->local.port = port;
	portal->pb.protocol = protocol->id;
	portal->pb.host = portal->host;
	portal->pb.port = advertised.port ? advertised.port : port;
	d->portal_count++;
	return ash_error_ok();
}

static void start_accepting(struct sdt_portal *portal)
{
	portal->acceptor =
		(struct ash_acceptor){.name = "sdt", .on_accept = on_accept, .reserve_fds = true};
	ash_acceptor_start(&portal->acceptor, portal->daemon->loop, portal->fd);
}

static bool wildcard_covers(const struct sdt_daemon *d, const struct sdt_portal *floating)
{
	for (const struct sdt_portal *p = d->portals; p < d->portals + d->portal_count; p++)
		if (p->protocol == floating->protocol && p->kind == floating->kind &&
		    sdt_ip_is_any(p->local.ip) && p->local.port == floating->local.port &&
		    (ash_ip_is_v4(floating->local.ip) || !ash_ip_is_v4(p->local.ip)))
			return true;
	return false;
}

struct ash_error sdt_portal_open_floating(struct sdt_daemon *d, struct sdt_portal *portal,
					  const Pb__Portal *pb, bool tls, const uint8_t ip[16])
{
	struct ash_error err = ash_error_ok();

	*portal = (struct sdt_portal){
		.protocol = pb->protocol == sdt_iscsi.id ? &sdt_iscsi : &sdt_nvme,
		.kind = tls ? ASH_PORTAL_TLS : ASH_PORTAL_PLAIN,
		.index = UINT_MAX,
		.fd = -1,
		.local.port = (uint16_t)pb->port,
		.pb.port = pb->port,
	};
	memcpy(portal->local.ip, ip, sizeof(portal->local.ip));
	sdt_host_text(&portal->local, portal->host);
	if (!wildcard_covers(d, portal))
		portal->fd = ash_sock_listen_absent(&portal->local, &err);
	if (ash_failed(&err))
		return err;
	portal->daemon = d;
	if (portal->fd >= 0)
		start_accepting(portal);
	return err;
}

void sdt_portals_start(struct sdt_daemon *d)
{
	if (d->accepting || d->closing)
		return;
	for (unsigned i = 0; i < d->portal_count; i++)
		if (d->portals[i].kind != ASH_PORTAL_RDMA)
			start_accepting(&d->portals[i]);
	d->accepting = true;
}

void sdt_portals_close(struct sdt_daemon *d)
{
	for (unsigned i = 0; i < d->portal_count; i++) {
		if (d->portals[i].kind == ASH_PORTAL_RDMA)
			ash_rdma_service_stop(&d->portals[i].rdma);
		else if (d->accepting)
			ash_acceptor_close(&d->portals[i].acceptor);
		else
			close(d->portals[i].fd);
	}
	d->accepting = false;
}

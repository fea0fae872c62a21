// SPDX-License-Identifier: MIT
/* `ashlar vhost` as a front end of sdc/export: one socket, and one hypervisor, per volume. */
#include "sdc/vhost/vhost.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/acceptor.h"
#include "sdc/export/service.h"
#include "sdc/vhost/connection.h"
#include "sdc/vhost/reservation.h"

struct port {
	struct app *app;
	struct sdc_export *exp;
	struct ash_acceptor acceptor;
	char *path; /* NULL unless reserved */
	int lock_fd;
	bool listening;
	struct vhost_connection *conn;
	int next_fd; /* a hypervisor that waits for its predecessor's requests; or -1 */
};

struct app {
	struct sdc_service svc;
	const struct ash_vhost_opts *opts;
	struct vhost_context ctx;
	struct port *ports;
	size_t port_count, connections;
	void (*stopped)(void *arg);
	void *stopped_arg;
};

static struct app *app_of(const struct sdc_service *svc)
{
	return ash_container_of(svc, struct app, svc);
}

/* ------------------------------------------------------------ connections */

static void turn_away(struct port *port, int fd, const char *details)
{
	vhost_context_log(&port->app->ctx, port->exp, ASH_LOG_ERROR, "vhost_connection_refused",
			  details);
	close(fd);
}

static void on_closed(void *arg);

static void admit(struct port *port, int fd)
{
	port->conn = vhost_connection_new(&port->app->ctx, port->exp, fd, on_closed, port);
	port->app->connections++;
}

static void on_closed(void *arg)
{
	struct port *port = arg;
	int fd = port->next_fd;

	port->conn = NULL;
	port->next_fd = -1;
	port->app->connections--;
	if (fd < 0)
		return;
	ash_acceptor_pause(&port->acceptor, false);
	admit(port, fd);
}

/* A reconnecting hypervisor replays the journal, so the old device must have finished with it. */
static void on_accept(struct ash_acceptor *acceptor, int fd, const struct sockaddr_storage *from)
{
	struct port *port = ash_container_of(acceptor, struct port, acceptor);

	if (!port->conn) {
		admit(port, fd);
	} else if (vhost_connection_is_ending(port->conn)) {
		port->next_fd = fd;
		ash_acceptor_pause(acceptor, true);
	} else {
		turn_away(port, fd, "why=\"another hypervisor is connected to this socket\"");
	}
}

/* ------------------------------------------------------------ the front end */

static struct ash_error reserve_port(struct app *app, size_t i)
{
	const struct ash_vhost_opts *o = app->opts;
	struct sdc_attachment *a = &app->svc.attachments[i];
	struct port *port = &app->ports[i];
	struct ash_error err;
	char path[PATH_MAX];
	int fd = -1;

	if (o->socket_dir)
		snprintf(path, sizeof(path), "%s/%s.sock", o->socket_dir, a->exp.name);
	else
		snprintf(path, sizeof(path), "%s", o->sockets[i]);
	err = vhost_reserve(path, &fd);
	if (ash_failed(&err))
		return err;
	*port = (struct port){.app = app,
			      .exp = &a->exp,
			      .acceptor = {.name = "vhost", .on_accept = on_accept},
			      .path = ash_xstrdup(path),
			      .lock_fd = fd,
			      .next_fd = -1};
	app->port_count++;
	sdc_binding_init_disk(&a->binding, path, a->exp.name);
	return err;
}

static struct ash_error reserve_ports(struct sdc_service *svc)
{
	struct app *app = app_of(svc);
	struct ash_error err = ash_error_ok();

	/* With an I/O timeout, writes to a full pool fail instead of waiting. */
	vhost_context_init(&app->ctx, svc->client.reactor, !svc->opts->io_timeout_ms);
	app->ports = ash_xcalloc(svc->opts->volume_count, sizeof(*app->ports));
	for (size_t i = 0; i < svc->opts->volume_count && !ash_failed(&err); i++)
		err = reserve_port(app, i);
	return err;
}

/*
 * Not before the volumes are open: QEMU never initializes a disk again whose connection has ended
 * before the handshake, but it does retry a missing socket.
 */
static struct ash_error open_ports(struct sdc_service *svc)
{
	struct app *app = app_of(svc);
	struct ash_error err = ash_error_ok();

	for (struct port *port = app->ports; port < app->ports + app->port_count; port++) {
		int fd = ash_sock_listen_unix(port->path, &err);

		if (fd < 0)
			break;
		ash_acceptor_start(&port->acceptor, app->ctx.loop, fd);
		port->listening = true;
	}
	return err;
}

static void close_ports(struct sdc_service *svc)
{
	struct app *app = app_of(svc);

	for (size_t i = 0; i < app->port_count; i++) {
		struct port *port = &app->ports[i];

		if (!port->path)
			continue;
		if (port->listening) {
			unlink(port->path);
			ash_acceptor_close(&port->acceptor);
		}
		ash_clean_close(&port->next_fd);
		vhost_unreserve(port->path, port->lock_fd);
		free(port->path);
		port->path = NULL;
		port->next_fd = -1;
	}
}

static void ready(struct sdc_service *svc)
{
	ash_log(ASH_LOG_NOTICE, "event=vhost_ready exports=%zu", app_of(svc)->port_count);
}

static void turn(struct sdc_service *svc)
{
	struct app *app = app_of(svc);
	void (*stopped)(void *arg) = app->stopped;

	vhost_context_turn(&app->ctx);
	if (stopped && !app->connections) {
		app->stopped = NULL;
		stopped(app->stopped_arg);
	}
}

static void stop(struct sdc_service *svc, void (*done)(void *arg), void *arg)
{
	struct app *app = app_of(svc);

	app->stopped = done;
	app->stopped_arg = arg;
	close_ports(svc);
	for (size_t i = 0; i < app->port_count; i++)
		if (app->ports[i].conn)
			vhost_connection_end(app->ports[i].conn);
}

static uint32_t in_flight(const struct sdc_service *svc)
{
	const struct app *app = app_of(svc);
	uint32_t count = 0;

	for (size_t i = 0; i < app->port_count; i++)
		if (app->ports[i].conn)
			count += vhost_connection_in_flight(app->ports[i].conn);
	return count;
}

static const struct sdc_front_end front_end = {
	.name = "vhost",
	.needs_serials = true,
	.listen = reserve_ports,
	.opened = open_ports,
	.ready = ready,
	.turn = turn,
	.stop = stop,
	.in_flight = in_flight,
	.release = close_ports,
};

static const char *usage_error(const struct ash_vhost_opts *o)
{
	if (!o->socket_dir == !o->socket_count)
		return "give either --socket PATH or --socket-dir DIR";
	if (o->socket_count && o->socket_count != o->service.volume_count)
		return "give one --socket for each volume, or use --socket-dir";
	return NULL;
}

int ash_vhost_main(const struct ash_vhost_opts *opts)
{
	struct app app = {.svc = {.front = &front_end, .opts = &opts->service}, .opts = opts};
	int code;

	if (usage_error(opts))
		return sdc_service_fail(&app.svc, 2, usage_error(opts));
	code = sdc_service_run(&app.svc);
	free(app.ports);
	return code;
}

// SPDX-License-Identifier: MIT
/* `ashlar nbd`: the NBD server as a front end of sdc/export. */
#include "sdc/nbd/nbd.h"

#include <string.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/endpoint.h"
#include "sdc/export/service.h"
#include "sdc/nbd/server.h"

#define NBD_PORT 10809

struct app {
	struct sdc_service svc;
	const struct ash_nbd_opts *opts;
	struct nbd_server *srv;
	struct nbd_tls_config *tls;
};

static struct app *app_of(const struct sdc_service *svc)
{
	return ash_container_of(svc, struct app, svc);
}

static struct ash_error start_listening(struct sdc_service *svc)
{
	struct app *app = app_of(svc);
	const struct ash_nbd_opts *o = app->opts;
	struct ash_error err = ash_error_ok();
	struct ash_endpoint at;

	app->srv = nbd_server_new(ash_reactor_loop(svc->client.reactor));
	nbd_server_use_tls(app->srv, app->tls);
	nbd_server_allow_tcp_write_back(app->srv, o->tcp_write_back);
	nbd_server_pause(app->srv, true);
	for (size_t i = 0; i < svc->opts->volume_count; i++) {
		struct sdc_attachment *a = &svc->attachments[i];

		if (o->listen)
			sdc_binding_init_network(&a->binding, o->service.state_dir, "nbd",
						 o->listen, a->exp.name);
		else
			sdc_binding_init_socket(&a->binding, o->socket_path, a->exp.name);
		if (i < o->service.volume_count)
			nbd_server_add(app->srv, &a->exp);
	}
	if (o->socket_path)
		err = nbd_server_listen_unix(app->srv, o->socket_path);
	if (ash_failed(&err) || !o->listen || ash_endpoint_parse(o->listen, NBD_PORT, &at, &err))
		return err;
	if (!app->tls && !ash_endpoint_is_loopback(&at))
		sdc_service_expose(svc, o->listen);
	return nbd_server_listen_tcp(app->srv, &at);
}

/* The base follows the exported volumes. */
static struct ash_error link_base(struct sdc_service *svc)
{
	const struct ash_nbd_opts *o = app_of(svc)->opts;
	size_t count = o->changed_since ? o->service.volume_count : 0;
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < count && !ash_failed(&err); i++)
		err = sdc_attachment_set_base(&svc->attachments[i], &svc->attachments[count]);
	return err;
}

static void ready(struct sdc_service *svc)
{
	const struct ash_nbd_opts *o = app_of(svc)->opts;

	nbd_server_pause(app_of(svc)->srv, false);
	ash_log(ASH_LOG_NOTICE, "event=nbd_ready socket=%s listen=%s exports=%zu",
		o->socket_path ? o->socket_path : "-", o->listen ? o->listen : "-",
		o->service.volume_count);
}

static void turn(struct sdc_service *svc)
{
	nbd_server_flush(app_of(svc)->srv);
}

static void stop(struct sdc_service *svc, void (*done)(void *arg), void *arg)
{
	nbd_server_stop(app_of(svc)->srv, done, arg);
}

static uint32_t in_flight(const struct sdc_service *svc)
{
	struct nbd_server_stats stats;

	nbd_server_stats(app_of(svc)->srv, &stats);
	return stats.in_flight;
}

static void release(struct sdc_service *svc)
{
	nbd_server_free(app_of(svc)->srv);
}

static const struct sdc_front_end front_end = {
	.name = "nbd",
	.auth_advice = "--tls-certificates DIR or --tls-psk FILE",
	.listen = start_listening,
	.opened = link_base,
	.ready = ready,
	.turn = turn,
	.stop = stop,
	.in_flight = in_flight,
	.release = release,
};

static const char *usage_error(const struct ash_nbd_opts *o)
{
	if (!o->socket_path && !o->listen)
		return "give --socket PATH or --listen IP:PORT";
	if (!!o->tls_certificates + !!o->tls_psk + o->service.insecure > 1)
		return "give only one of --tls-certificates, --tls-psk and --insecure";
	for (size_t i = 0; o->changed_since && i < o->service.volume_count; i++)
		if (!strcmp(o->service.volumes[i], o->changed_since))
			return "--changed-since must name another snapshot than the exported ones";
	return NULL;
}

int ash_nbd_main(const struct ash_nbd_opts *opts)
{
	struct sdc_service_opts service = opts->service;
	ash_auto_free const char **volumes =
		ash_xcalloc(service.volume_count + 1, sizeof(*volumes));
	struct app app = {.svc = {.front = &front_end, .opts = &service}, .opts = opts};
	struct ash_error err = ash_error_ok();
	int code;

	if (usage_error(opts))
		return sdc_service_fail(&app.svc, 2, usage_error(opts));
	if (opts->changed_since) {
		memcpy(volumes, service.volumes, service.volume_count * sizeof(*volumes));
		volumes[service.volume_count++] = opts->changed_since;
		service.volumes = volumes;
		service.read_only = true;
	}
	if (opts->tls_certificates || opts->tls_psk)
		err = nbd_tls_config_load(opts->tls_certificates, opts->tls_psk, &app.tls);
	if (ash_failed(&err))
		return sdc_service_fail(&app.svc, ash_code_exit(err.code), err.message);
	code = sdc_service_run(&app.svc);
	nbd_tls_config_free(app.tls);
	return code;
}

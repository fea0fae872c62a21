// SPDX-License-Identifier: MIT
/* `ashlar nbd`: the data client behind the NBD server, on one reactor. */
#include "sdc/nbd/nbd.h"

#include <assert.h>
#include <errno.h>
#include <ev.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/memory.h"
#include "common/io/host/notify.h"
#include "common/map/keyring.h"
#include "common/map/map.h"
#include "sdc/lib/client.h"
#include "sdc/export/binding.h"
#include "sdc/nbd/server.h"

#define OPEN_MS 30000u
#define REOPEN_MS 5000u
#define MODE_WAIT_S 5. /* for the security mode; after that, the opens report the delay */
#define GRACE_S 25.    /* for I/O that does not end */
#define LOOK_S 0.5     /* between two looks whether a lost volume can be had again */

enum volume_state {
	V_OPENING, /* also again */
	V_SERVED,
	V_CLOSING, /* lost; its I/O ends */
	V_LOST,	   /* waits to be opened again */
	V_TAKEN,   /* somebody else has it */
	V_CLOSED,  /* at the end */
};

struct volume {
	struct app *app;
	struct nbd_export exp;
	struct nbd_binding binding;
	enum volume_state state;
	struct sdc_vol *vol;	  /* V_SERVED, V_CLOSING */
	struct sdc_vol_info was;  /* when it was lost */
	char why[ASH_ERROR_TEXT]; /* it is not served */
	bool untold;		  /* why it was lost: our map is older than that */
	ev_timer look;
};

struct app {
	const struct ash_nbd_opts *opts;
	struct sdc_client client;
	struct nbd_server *srv;
	struct volume *volume;
	size_t opened, to_close;
	bool stopping, closing;
	int code;
	ev_signal term, intr;
	ev_timer grace, mode_wait;
	struct nbd_tls_config *tls;
	bool exposed; /* listens in plaintext beyond loopback */
};

static void fail(struct app *app, int code, const char *message)
{
	fprintf(stderr, "ashlar nbd: %s\n", message);
	if (!app->code)
		app->code = code;
}

/* ------------------------------------------------------------ backend */

static void backend_submit(void *backend, struct sdc_io *io)
{
	sdc_submit(((struct volume *)backend)->vol, io);
}

static void backend_status(void *backend, uint64_t offset, uint64_t bytes,
			   void (*done)(void *arg, int status, const struct sdc_extent *ext,
					unsigned n),
			   void *arg)
{
	sdc_block_status(((struct volume *)backend)->vol, offset, bytes, done, arg);
}

static const struct nbd_backend_ops backend = {backend_submit, backend_status};

/* ------------------------------------------------------------ lost, and had again */

static void stop(struct app *app);
static void on_closed(void *arg);
static void on_open(void *arg, int result, struct sdc_vol *vol, const char *message);

static void look_again(struct volume *v)
{
	ev_timer_set(&v->look, LOOK_S, 0.);
	ev_timer_start(ash_reactor_loop(v->app->client.reactor), &v->look);
}

/* What new connections are told; said once. */
static void say_why(struct volume *v, const char *why)
{
	char value[ASH_ERROR_TEXT];

	v->untold = false;
	if (!strcmp(v->why, why))
		return;
	snprintf(v->why, sizeof(v->why), "%s", why);
	/* Names are in quotes, which would end the value for whoever parses the line. */
	snprintf(value, sizeof(value), "%s", why);
	for (char *c = value; (c = strchr(c, '"')); c++)
		*c = '\'';
	ash_log(ASH_LOG_ERROR, "event=export_lost volume=%s why=\"%s\"", v->exp.name, value);
}

static void say_lost(struct volume *v, const char *what)
{
	char why[200];

	snprintf(why, sizeof(why), "volume \"%s\" %s", v->exp.name, what);
	say_why(v, why);
}

/* A revocation fences the client's opens, so in the map it looks like a takeover. */
static bool is_revoked(const struct app *app)
{
	return ash_keyring_is_revoked(sdc_keyring(app->client.sdc), sdc_id(app->client.sdc));
}

static void say_taken(struct volume *v)
{
	char why[300];

	if (is_revoked(v->app)) {
		say_why(v, "the credentials of this SDC were revoked; enrol it again with a token "
			   "from `ashlar token create`");
		return;
	}
	snprintf(why, sizeof(why),
		 "another open by this client (same GUID) has taken volume \"%s\"; stop "
		 "one of the two, or give the other a GUID of its own and a mapping with --shared",
		 v->exp.name);
	say_why(v, why);
}

/* By its id; one that was deleted and created anew by its name. */
static const struct ash_map_volume *find_volume(const struct volume *v, const struct ash_map *map)
{
	const struct ash_map_volume *mv = ash_map_volume(map, v->was.volume);

	return mv ? mv : ash_map_volume_by_name(map, v->exp.name);
}

/* What the map has of the volume that was lost. */
struct found {
	const struct ash_map_volume *volume;
	const struct ash_map_mapping *mapping;
	bool same;	/* mapping as before */
	bool taken;	/* by another open */
	bool forgotten; /* the MDMs were lost since it was opened, and recovered from before */
};

static struct found find(const struct volume *v)
{
	struct sdc *sdc = v->app->client.sdc;
	const struct ash_map *map = sdc_map(sdc);
	struct found f = {.volume = find_volume(v, map)};

	if (f.volume)
		f.mapping = ash_map_mapping(map, f.volume->node, sdc_id(sdc));
	f.same = f.mapping && (f.mapping->id == v->was.mapping || !v->was.mapping);
	f.taken = f.same && f.mapping->epoch > v->was.epoch;
	f.forgotten =
		f.same && f.mapping->epoch < v->was.epoch && ash_map_version(map) >= v->was.epoch;
	return f;
}

/* A server may have refused us before the map came that says why: then look() tells. */
static void tell_loss(struct volume *v)
{
	struct found f = find(v);
	bool newer = ash_map_version(sdc_map(v->app->client.sdc)) >= v->was.epoch;

	if (v->was.timed_out) {
		say_lost(v, "timed out and is being reopened");
	} else if (f.taken) {
		say_taken(v);
	} else if (f.forgotten) {
		say_lost(v, "lost its open state and is being reopened");
	} else if (newer && !f.same) {
		say_lost(v, "is not mapped to this client any more");
	} else {
		v->untold = true;
		snprintf(v->why, sizeof(v->why),
			 "volume \"%s\" was unmapped, or taken by another open", v->exp.name);
	}
}

static void on_lost_closed(void *arg)
{
	struct volume *v = arg;

	v->vol = NULL;
	v->state = V_LOST;
	if (v->app->closing) {
		v->state = V_CLOSED;
		on_closed(v->app);
		return;
	}
	look_again(v);
}

static struct ash_error bind_export(struct volume *v, uint64_t volume)
{
	return nbd_binding_acquire(&v->binding, ash_map_system_uuid(sdc_map(v->app->client.sdc)),
				   volume);
}

/* Call before dropping the export's connections: their clients may reconnect. */
static void pin_if_in_use(struct volume *v)
{
	struct sdc_vol_info info;

	sdc_vol_info(v->vol, &info);
	if (nbd_server_in_use(v->app->srv, &v->exp) || strcmp(info.name, v->exp.name))
		nbd_binding_pin(&v->binding);
}

static void lose(struct volume *v, const struct sdc_vol_info *info)
{
	v->was = *info;
	v->state = V_CLOSING;
	tell_loss(v);
	pin_if_in_use(v);
	nbd_server_withdraw(v->app->srv, &v->exp, v->why);
	sdc_close(v->vol, on_lost_closed, v);
}

/* Two who take a volume from each other in turn would help nobody. */
static void give_up(struct volume *v)
{
	struct app *app = v->app;
	size_t left = 0;

	v->state = V_TAKEN;
	say_taken(v);
	for (size_t i = 0; i < app->opts->volume_count; i++)
		left += app->volume[i].state != V_TAKEN;
	if (left)
		return;
	fail(app, is_revoked(app) ? 1 : 5, v->why);
	stop(app);
}

static void look(struct ev_loop *loop, ev_timer *w, int revents)
{
	struct volume *v = w->data;
	struct sdc *sdc = v->app->client.sdc;
	struct found f = find(v);

	if (v->app->stopping)
		return;
	if (v->untold)
		tell_loss(v);
	if (f.taken) {
		give_up(v);
	} else if (f.mapping && (!f.same || f.forgotten || v->was.timed_out)) {
		struct ash_error err = bind_export(v, f.volume->id);

		if (ash_failed(&err)) {
			say_why(v, err.message);
			look_again(v);
			return;
		}
		v->state = V_OPENING;
		sdc_open_id(sdc, f.volume->id, f.volume->name, v->app->opts->read_only, REOPEN_MS,
			    on_open, v);
	} else {
		/* Not mapped; or a server knows more than our map. */
		sdc_fetch_map(sdc);
		look_again(v);
	}
}

/* ------------------------------------------------------------ the volume changes */

static void take_info(struct volume *v, const struct sdc_vol_info *info)
{
	v->exp.size_bytes = info->size_bytes;
	v->exp.read_only = info->read_only;
}

static void on_changed(void *arg)
{
	struct volume *v = arg;
	struct sdc_vol_info info;

	sdc_vol_info(v->vol, &info);
	if (info.dead) {
		lose(v, &info);
		return;
	}
	if (info.size_bytes != v->exp.size_bytes)
		ash_log(ASH_LOG_NOTICE,
			"event=resized volume=%s bytes=%llu note=\"clients see it when they "
			"connect again\"",
			v->exp.name, (unsigned long long)info.size_bytes);
	take_info(v, &info);
}

/* ------------------------------------------------------------ the end */

static void on_closed(void *arg)
{
	struct app *app = arg;

	if (--app->to_close == 0)
		sdc_client_stop(&app->client);
}

static void close_volumes(void *arg)
{
	struct app *app = arg;

	app->closing = true;
	app->to_close = 1;
	for (size_t i = 0; i < app->opts->volume_count; i++) {
		struct volume *v = &app->volume[i];

		ev_timer_stop(ash_reactor_loop(app->client.reactor), &v->look);
		if (v->state == V_SERVED)
			sdc_close(v->vol, on_closed, app);
		/* Those that are closed or opened now end in on_lost_closed() and on_open(). */
		app->to_close +=
			v->state == V_SERVED || v->state == V_CLOSING || v->state == V_OPENING;
	}
	on_closed(app);
}

static void on_grace(struct ev_loop *loop, ev_timer *w, int revents)
{
	struct app *app = w->data;
	struct nbd_server_stats stats;

	nbd_server_stats(app->srv, &stats);
	ash_log(ASH_LOG_ERROR,
		"event=nbd_forced_end in_flight=%u note=\"their outcome is unknown to the clients\"",
		stats.in_flight);
	_exit(4);
}

static void stop(struct app *app)
{
	if (app->stopping)
		return;
	app->stopping = true;
	ev_timer_init(&app->grace, on_grace, GRACE_S, 0.);
	app->grace.data = app;
	ev_timer_start(ash_reactor_loop(app->client.reactor), &app->grace);
	for (size_t i = 0; i < app->opts->volume_count; i++)
		if (app->volume[i].state == V_SERVED) {
			sdc_end_limits(app->volume[i].vol);
			pin_if_in_use(&app->volume[i]);
		}
	nbd_server_stop(app->srv, close_volumes, app);
}

static void on_signal(struct ev_loop *loop, ev_signal *w, int revents)
{
	struct app *app = w->data;

	if (app->stopping && app->opened == app->opts->volume_count)
		on_grace(loop, &app->grace, 0);
	ash_log(ASH_LOG_NOTICE, "event=nbd_stop signal=%d", w->signum);
	ash_notify("STOPPING=1");
	if (app->opened < app->opts->volume_count) {
		nbd_server_stop(app->srv, NULL, NULL); /* removes the socket */
		_exit(1);			       /* still opening: nothing has been served */
	}
	stop(app);
}

/* ------------------------------------------------------------ the beginning */

static struct ash_error start_listening(struct app *app)
{
	struct ash_error err = ash_error_ok();
	struct ash_endpoint at;

	if (app->opts->socket_path)
		err = nbd_server_listen_unix(app->srv, app->opts->socket_path);
	if (ash_failed(&err) || !app->opts->listen)
		return err;
	if (ash_endpoint_parse(app->opts->listen, 10809, &at, &err))
		return err;
	app->exposed = !app->tls && !ash_endpoint_is_loopback(&at);
	if (app->exposed)
		ash_log(ASH_LOG_WARN,
			"event=nbd_open_to_network listen=%s note=\"no authentication: "
			"anyone who can reach this address can read and write the volumes\"",
			app->opts->listen);
	return nbd_server_listen_tcp(app->srv, &at);
}

static bool violates_enforcement(const struct app *app)
{
	const Pb__DataKeys *keys = sdc_keyring(app->client.sdc)->keys;

	return app->exposed && !app->opts->insecure && keys && keys->required;
}

static bool refuse_plaintext(struct app *app)
{
	if (!violates_enforcement(app))
		return false;
	fail(app, 2,
	     "the cluster enforces security, but --listen would expose its volumes without "
	     "authentication; add --tls-certificates DIR or --tls-psk FILE, or accept the risk "
	     "with --insecure");
	return true;
}

static void all_opened(struct app *app)
{
	if (app->code || refuse_plaintext(app)) {
		stop(app);
		return;
	}
	nbd_server_pause(app->srv, false);
	ash_log(ASH_LOG_NOTICE, "event=nbd_ready socket=%s listen=%s exports=%zu",
		app->opts->socket_path ? app->opts->socket_path : "-",
		app->opts->listen ? app->opts->listen : "-", app->opts->volume_count);
	ash_notify("READY=1");
}

static int exit_code(int result)
{
	switch (result) {
	case 0:
		return 0;
	case -ETIMEDOUT:
		return 3;
	case -ENOMEM:
		return 4;
	default:
		return 1;
	}
}

static void serve(struct volume *v, struct sdc_vol *vol)
{
	struct sdc_vol_info info;

	v->state = V_SERVED;
	v->vol = vol;
	v->exp.ops = &backend;
	v->exp.backend = v;
	v->why[0] = '\0';
	sdc_vol_watch(vol, on_changed, v);
	sdc_vol_info(vol, &info);
	take_info(v, &info);
	nbd_server_offer(v->app->srv, &v->exp);
}

/* One that was lost. */
static void on_reopen(struct volume *v, int result, struct sdc_vol *vol, const char *message)
{
	struct app *app = v->app;

	if (app->closing) {
		v->state = V_CLOSED;
		if (vol)
			sdc_close(vol, on_closed, app);
		else
			on_closed(app);
		return;
	}
	if (result) {
		v->state = V_LOST;
		/* The MDM may have done it and been late to say so. Until we have it again, a newer
		 * open does not tell of anybody else. */
		if (result == -ETIMEDOUT)
			v->was.epoch = UINT64_MAX;
		say_why(v, message ? message : strerror(-result));
		look_again(v);
		return;
	}
	serve(v, vol);
	ash_log(ASH_LOG_NOTICE, "event=export_back volume=%s bytes=%llu", v->exp.name,
		(unsigned long long)v->exp.size_bytes);
}

static void on_open(void *arg, int result, struct sdc_vol *vol, const char *message)
{
	struct volume *v = arg;
	struct app *app = v->app;
	char text[600];

	if (v->was.volume) {
		on_reopen(v, result, vol, message);
		return;
	}
	app->opened++;
	if (result) {
		snprintf(text, sizeof(text), "volume \"%s\": %s", v->exp.name, strerror(-result));
		fail(app, exit_code(result), message ? message : text);
		v->state = V_CLOSED;
	} else {
		struct sdc_vol_info info;
		struct ash_error err;

		/* The server accepts no client until all_opened() has seen every result. */
		serve(v, vol);
		sdc_vol_info(vol, &info);
		err = bind_export(v, info.volume);
		if (ash_failed(&err))
			fail(app, 1, err.message);
	}
	if (app->opened == app->opts->volume_count)
		all_opened(app);
}

/* A server that is refused must not fence another one by opening its volumes. */
static void open_volumes(struct app *app)
{
	const struct ash_nbd_opts *o = app->opts;

	ev_timer_stop(ash_reactor_loop(app->client.reactor), &app->mode_wait);
	if (refuse_plaintext(app)) {
		sdc_client_stop(&app->client);
		return;
	}
	for (size_t i = 0; i < o->volume_count; i++)
		sdc_open(app->client.sdc, o->volumes[i], o->read_only,
			 o->open_timeout_ms ? o->open_timeout_ms : OPEN_MS, on_open,
			 &app->volume[i]);
}

static void on_mode_wait(struct ev_loop *loop, ev_timer *w, int revents)
{
	open_volumes(w->data);
}

static void on_turn(void *arg)
{
	struct app *app = arg;

	if (ev_is_active(&app->mode_wait) && sdc_id(app->client.sdc))
		open_volumes(app);
	if (violates_enforcement(app) && app->opened == app->opts->volume_count && !app->code) {
		app->exposed = false; /* logged once; stopping would fail the guests' I/O */
		ash_log(ASH_LOG_ERROR,
			"event=nbd_open_to_network listen=%s note=\"security is now enforced, but this "
			"listener stays open to anybody; its next start needs TLS or --insecure\"",
			app->opts->listen);
	}
	nbd_server_flush(app->srv);
}

/* Opening a volume takes it from whoever has it open. So the addresses are taken first: one that is
 * in use is most likely that of the server that has it. */
static struct ash_error start(struct app *app)
{
	const struct ash_nbd_opts *o = app->opts;
	struct ev_loop *loop = ash_reactor_loop(app->client.reactor);
	struct ash_error err;

	app->srv = nbd_server_new(loop);
	nbd_server_use_tls(app->srv, app->tls);
	app->client.on_turn = on_turn;
	app->client.on_turn_arg = app;
	ev_signal_init(&app->term, on_signal, SIGTERM);
	ev_signal_init(&app->intr, on_signal, SIGINT);
	app->term.data = app->intr.data = app;
	ev_signal_start(loop, &app->term);
	ev_signal_start(loop, &app->intr);
	for (size_t i = 0; i < o->volume_count; i++) {
		struct volume *v = &app->volume[i];

		v->app = app;
		ev_timer_init(&v->look, look, 0., 0.);
		v->look.data = v;
		snprintf(v->exp.name, sizeof(v->exp.name), "%s", o->volumes[i]);
		snprintf(v->exp.description, sizeof(v->exp.description), "Ashlar volume %s",
			 v->exp.name);
		nbd_binding_init(&v->binding, o, v->exp.name);
		nbd_server_add(app->srv, &v->exp);
	}
	nbd_server_pause(app->srv, true);
	err = start_listening(app);
	if (ash_failed(&err))
		return err;
	ev_timer_init(&app->mode_wait, on_mode_wait, MODE_WAIT_S, 0.);
	app->mode_wait.data = app;
	if (app->exposed && !o->insecure)
		ev_timer_start(loop, &app->mode_wait);
	else
		open_volumes(app);
	return err;
}

static const char *usage_error(const struct ash_nbd_opts *o)
{
	if (!o->volume_count)
		return "give at least one --volume NAME";
	if (!o->socket_path && !o->listen)
		return "give --socket PATH or --listen IP:PORT";
	if (!!o->tls_certificates + !!o->tls_psk + o->insecure > 1)
		return "give only one of --tls-certificates, --tls-psk and --insecure";
	for (size_t i = 0; i < o->volume_count; i++) {
		if (strlen(o->volumes[i]) > 63)
			return "a volume's name has at most 63 characters";
		for (size_t j = 0; j < i; j++)
			if (!strcmp(o->volumes[i], o->volumes[j]))
				return "a volume was given twice";
	}
	return NULL;
}

/* The usual soft limit of 1,024 is too low for a connection to each of many exports. */
static void raise_file_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit))
		return;
	limit.rlim_cur = limit.rlim_max;
	setrlimit(RLIMIT_NOFILE, &limit);
}

int ash_nbd_main(const struct ash_nbd_opts *opts)
{
	struct app app = {.opts = opts};
	struct sdc_client_opts copts = {.mdms = opts->mdms,
					.state_dir = opts->state_dir,
					.io_timeout_ms = opts->io_timeout_ms,
					.spin_us = opts->spin_us};
	struct ash_error err = ash_error_ok();

	if (usage_error(opts)) {
		fail(&app, 2, usage_error(opts));
		return app.code;
	}
	signal(SIGPIPE, SIG_IGN);
	ash_memory_secure(ASH_OOM_DAEMON);
	raise_file_limit();
	if (opts->tls_certificates || opts->tls_psk)
		err = nbd_tls_config_load(opts->tls_certificates, opts->tls_psk, &app.tls);
	if (!ash_failed(&err))
		err = sdc_identity_find(opts->guid, opts->sdc_name, opts->state_dir, opts->mdms,
					&copts.id);
	if (!ash_failed(&err))
		err = sdc_client_init(&app.client, &copts);
	app.volume = ash_xcalloc(opts->volume_count, sizeof(*app.volume));
	if (!ash_failed(&err))
		err = start(&app);
	if (ash_failed(&err))
		fail(&app, ash_code_exit(err.code), err.message);
	else
		ash_reactor_run(app.client.reactor);
	nbd_server_free(app.srv); /* with the socket, also if it is another address that failed */
	sdc_client_done(&app.client);
	for (size_t i = 0; i < opts->volume_count; i++)
		nbd_binding_done(&app.volume[i].binding);
	nbd_tls_config_free(app.tls);
	free(app.volume);
	return app.code;
}

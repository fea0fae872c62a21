// SPDX-License-Identifier: MIT
/* Keeps the control sessions of many hosts: each registers, follows the map and does no I/O. */
#include <ev.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "common/mgmt/mgmt.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define TIMEOUT_MS 60000U
#define RETRY_S 0.2

struct fleet {
	struct ev_loop *loop;
	uint64_t count, registered;
};

struct host {
	struct fleet *fleet;
	struct ash_mgmt_opts opts;
	struct ash_ctl *ctl;
	struct ev_timer retry;
	uint64_t version, mark;
	bool up, registered;
};

static void take_map(struct host *h, const Pb__Map *map)
{
	h->version = map->version;
	h->mark = map->mark;
}

static void on_registered(void *arg, int result, const Pb__Reply *reply)
{
	struct host *h = arg;

	if (!h->up || h->registered)
		return;
	if (result || (reply->error && reply->error->code)) {
		ev_timer_again(h->fleet->loop, &h->retry);
		return;
	}
	if (reply->r_case == PB__REPLY__R_MAP)
		take_map(h, reply->map);
	h->registered = true;
	if (++h->fleet->registered == h->fleet->count) {
		puts("registered");
		fflush(stdout);
	}
}

static void send_registration(struct host *h)
{
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	ev_timer_stop(h->fleet->loop, &h->retry);
	reg.guid = (ProtobufCBinaryData){sizeof(h->opts.uuid), h->opts.uuid};
	reg.session = (ProtobufCBinaryData){sizeof(h->opts.session), h->opts.session};
	reg.name = h->opts.name;
	reg.map_version = h->version;
	reg.map_mark = h->mark;
	reg.all_rows = true;
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	h->ctl->ops->call(h->ctl, &req, TIMEOUT_MS, on_registered, h);
}

static void on_retry(struct ev_loop *loop, struct ev_timer *timer, int events)
{
	send_registration(timer->data);
}

static void on_session(void *owner, bool up)
{
	struct host *h = owner;

	h->fleet->registered -= h->registered;
	h->registered = false;
	h->up = up;
	if (up)
		send_registration(h);
	else
		ev_timer_stop(h->fleet->loop, &h->retry);
}

static void on_push(void *owner, const Pb__Push *push)
{
	if (push->p_case == PB__PUSH__P_MAP)
		take_map(owner, push->map);
}

static struct ash_error start_host(struct fleet *fleet, struct host *h, uint64_t number)
{
	static const struct ash_ctl_events events = {.on_session = on_session, .on_push = on_push};
	struct ash_error err = ash_error_ok();
	struct ash_mgmt *m;

	h->fleet = fleet;
	h->opts.role = "sdc";
	snprintf(h->opts.name, sizeof(h->opts.name), "host%llu", (unsigned long long)number);
	h->opts.uuid[0] = 0xa5;
	for (unsigned i = 0; i < 4; i++)
		h->opts.uuid[15 - i] = (uint8_t)(number >> 8 * i);
	memcpy(h->opts.session, h->opts.uuid, sizeof(h->opts.session));
	ev_timer_init(&h->retry, on_retry, 0, RETRY_S);
	h->retry.data = h;
	m = ash_mgmt_new(fleet->loop, &h->opts, &err);
	if (!m)
		return err;
	h->ctl = ash_mgmt_ctl(m);
	h->ctl->events = &events;
	h->ctl->owner = h;
	return ash_error_ok();
}

int main(int argc, char **argv)
{
	struct fleet fleet = {.loop = ev_default_loop(EVFLAG_AUTO)};
	ash_auto_free struct host *hosts = NULL;
	uint64_t first, end;

	if (argc != 3 || ash_u64_parse(argv[1], 0, 100000, &first) ||
	    ash_u64_parse(argv[2], first + 1, 100000, &end)) {
		fputs("usage: ashlar-many-hosts FIRST END\n"
		      "Registers the SDCs hostFIRST to host(END-1) until it is killed, and prints a line\n"
		      "whenever all are registered. The GUID of hostN is a5000000-0000-0000-0000- and N in\n"
		      "12 hexadecimal digits. $ASHLAR_MDM says where the MDMs are.\n",
		      stderr);
		return 2;
	}
	fleet.count = end - first;
	hosts = ash_xcalloc(fleet.count, sizeof(*hosts));
	for (uint64_t i = 0; i < fleet.count; i++) {
		struct ash_error err = start_host(&fleet, &hosts[i], first + i);

		if (ash_failed(&err)) {
			fprintf(stderr, "ashlar-many-hosts: %s\n", err.message);
			return 3;
		}
	}
	ev_run(fleet.loop, 0);
	return 0;
}

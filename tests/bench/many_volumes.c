// SPDX-License-Identifier: MIT
/* Makes many volumes and maps them to one client, with many requests under way: one command of the
 * CLI for each would take most of a measurement's time. */
#include <errno.h>
#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "common/mgmt/mgmt.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define TIMEOUT_MS 60000u
#define VOLUME_BYTES (1ull << 20)

struct work {
	struct ev_loop *loop;
	struct ash_ctl *ctl;
	char *pool, *sdc;
	uint64_t first, next, end; /* numbers of volumes */
	unsigned flying;
	bool failed;
};

/* A volume is made, and then mapped. */
struct step {
	struct work *w;
	uint64_t number;
	bool mapping;
};

static void on_done(void *arg, int result, const Pb__Reply *reply);

static void ask(struct step *step)
{
	struct work *w = step->w;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;
	Pb__CmdMap map = PB__CMD_MAP__INIT;
	Pb__Limits limits = PB__LIMITS__INIT;
	char name[32];

	snprintf(name, sizeof(name), "many%llu", (unsigned long long)step->number);
	if (step->mapping) {
		map.limits = &limits;
		cmd.c_case = PB__COMMAND__C_MAP;
		cmd.map = &map;
		admin.volume = name;
		admin.sdc = w->sdc;
	} else {
		add.name = name;
		add.size = VOLUME_BYTES;
		add.thin = true;
		cmd.c_case = PB__COMMAND__C_VOLUME_ADD;
		cmd.volume_add = &add;
		admin.pool = w->pool;
	}
	admin.command = &cmd;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	w->ctl->ops->call(w->ctl, &req, TIMEOUT_MS, on_done, step);
}

static void on_done(void *arg, int result, const Pb__Reply *reply)
{
	struct step *step = arg;
	struct work *w = step->w;

	if (result || (reply->error && reply->error->code != ASH_OK)) {
		if (!w->failed)
			fprintf(stderr, "ashlar-many-volumes: volume many%llu: %s\n",
				(unsigned long long)step->number,
				result ? strerror(-result) : reply->error->message);
		w->failed = true;
	}
	if (!w->failed && !step->mapping) {
		step->mapping = true;
		ask(step);
	} else if (!w->failed && w->next < w->end) {
		step->mapping = false;
		step->number = w->next++;
		ask(step);
	} else if (--w->flying == 0) {
		ev_break(w->loop, EVBREAK_ALL);
	}
}

static void on_session(void *owner, bool up)
{
}

static int run(struct work *w, unsigned at_once)
{
	static const struct ash_ctl_events events = {.on_session = on_session};
	struct ash_mgmt_opts opts = {.role = "cli", .name = "ashlar-many-volumes"};
	struct step *steps = ash_xcalloc(at_once, sizeof(*steps));
	struct ash_error err = ash_error_ok();
	struct ash_mgmt *m;

	if (getrandom(opts.session, sizeof(opts.session), 0) != sizeof(opts.session))
		abort();
	w->loop = ev_loop_new(EVFLAG_AUTO);
	m = w->loop ? ash_mgmt_new(w->loop, &opts, &err) : NULL;
	if (!m) {
		fprintf(stderr, "ashlar-many-volumes: %s\n", err.message);
		free(steps);
		return 3;
	}
	w->ctl = ash_mgmt_ctl(m);
	w->ctl->events = &events;
	w->ctl->owner = w;
	for (unsigned i = 0; i < at_once && w->next < w->end; i++, w->flying++) {
		steps[i] = (struct step){.w = w, .number = w->next++};
		ask(&steps[i]);
	}
	if (w->flying)
		ev_run(w->loop, 0);
	ash_mgmt_free(m);
	ev_loop_destroy(w->loop);
	free(steps);
	return w->failed;
}

int main(int argc, char **argv)
{
	struct work w = {0};
	uint64_t at_once;

	if (argc != 6 || ash_u64_parse(argv[3], 0, 1000000, &w.first) ||
	    ash_u64_parse(argv[4], w.first, 1000000, &w.end) ||
	    ash_u64_parse(argv[5], 1, 1024, &at_once)) {
		fputs("usage: ashlar-many-volumes POOL SDC FIRST END AT_ONCE\n"
		      "Makes the volumes manyFIRST to many(END-1) of 1 MiB in POOL and maps them to SDC, with\n"
		      "AT_ONCE requests under way. $ASHLAR_MDM says where the MDMs are.\n",
		      stderr);
		return 2;
	}
	w.pool = argv[1];
	w.sdc = argv[2];
	w.next = w.first;
	return run(&w, (unsigned)at_once);
}

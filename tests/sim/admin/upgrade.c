// SPDX-License-Identifier: MIT
#include "tests/sim/admin/upgrade.h"

#include "mdm/core/state/gate.h"
#include "sds/core/store/store.h"

#define LOOK_NS (20 * SIM_MS)
#define AGAIN_NS (300 * SIM_MS)

#define FEATURES_0_2                                                                               \
	(ASH_GATE_MULTIPATH | ASH_GATE_REACTORS | ASH_GATE_SNAPSHOTS | ASH_GATE_SECURITY |         \
	 ASH_GATE_LATENCY_TARGET | ASH_GATE_ROLLBACK_DETECTION | ASH_GATE_MAPPING_PROBE |          \
	 ASH_GATE_RELOCATION)
#define FEATURES_0_3                                                                               \
	(FEATURES_0_2 | ASH_GATE_REPLICATION | ASH_GATE_TARGETS | ASH_GATE_REPLICAS |              \
	 ASH_GATE_LAYER_RECLAIM | ASH_GATE_TRANSFERS | ASH_GATE_ATTACHMENTS |                      \
	 ASH_GATE_DEVICE_DETAILS | ASH_GATE_SCHEDULES | ASH_GATE_CACHES | ASH_GATE_LAYOUT |        \
	 ASH_GATE_CLUSTER_TIME | ASH_GATE_SETTINGS | ASH_GATE_CREDENTIAL_TRACKING |                \
	 ASH_GATE_EXIT_REPORTS | ASH_GATE_DIRTY_REGIONS)
#define FEATURES_0_4                                                                               \
	(FEATURES_0_3 | ASH_GATE_HOST_GROUPS | ASH_GATE_NAMES | ASH_GATE_TARGET_OPTIONS |          \
	 ASH_GATE_REPLICATION_RECOVERY | ASH_GATE_CACHE_RECOVERY | ASH_GATE_SERIALS |              \
	 ASH_GATE_VERIFICATION | ASH_GATE_PLANNED_STOPS | ASH_GATE_LEDGER | ASH_GATE_API_KEYS |    \
	 ASH_GATE_IDEMPOTENCY | ASH_GATE_ATTRIBUTES | ASH_GATE_SEALING | ASH_GATE_DRILLS |         \
	 ASH_GATE_LOCALITY | ASH_GATE_ENCRYPTION)
#define FEATURES_0_5 (ASH_GATE_SUPPORTED & ~ASH_GATE_CLUSTER_LEVEL)

static const struct ash_gate_set releases[] = {
	{0, 0},
	{FEATURES_0_2, 0},
	{FEATURES_0_3, 0},
	{FEATURES_0_4, 0},
	{FEATURES_0_5, 0},
	{ASH_GATE_SUPPORTED, 12},
};

/* A label with one of these bits is refused by the releases that lack the feature. */
static const struct {
	uint64_t incompat, feature;
} formats[] = {
	{SDS_INCOMPAT_LAYERS, ASH_GATE_SNAPSHOTS},
	{SDS_INCOMPAT_CACHED, ASH_GATE_CACHES},
	{SDS_INCOMPAT_MARKS, ASH_GATE_LAYER_RECLAIM},
	{SDS_INCOMPAT_SEALED, ASH_GATE_SEALING},
	{SDS_INCOMPAT_SMALL, ASH_GATE_SMALL_OVERLAYS},
	{SDS_INCOMPAT_ZONES, ASH_GATE_ACTIVITY_ZONES},
	{SDS_INCOMPAT_REDO, ASH_GATE_OUTAGES},
	{SDS_INCOMPAT_TAGGED, ASH_GATE_TAGGED_CHECKSUMS},
};

struct ash_gate_set upgrade_draw_release(struct sim_world *w, struct ash_gate_set needed)
{
	size_t count = sizeof(releases) / sizeof(releases[0]), first = 0;

	while (first + 1 < count && !ash_gate_covers(releases[first], needed))
		first++;
	return releases[first + sim_below(w, count - first)];
}

static bool is_upgraded(struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);

	return st && ash_gate_covers(mdm_gate(st), ASH_GATE_BUILD);
}

static void check_label(struct sim_cluster *c, const struct sim_sds *s, uint64_t device)
{
	const struct sds_store *store = device ? sim_store(s, device) : NULL;
	char name[ASH_GATE_NAMES_BYTES];

	for (size_t i = 0; store && i < sizeof(formats) / sizeof(formats[0]); i++)
		if (sds_store_label(store)->incompat & formats[i].incompat &&
		    !ash_map_has_feature(c->map, formats[i].feature))
			sim_fail(c->w, "upgrade", "a disk of %s needs %s before the upgrade",
				 s->host.name, ash_gate_names(formats[i].feature, name));
}

static void on_look(struct sim_event *event)
{
	struct sim_upgrade *u = sim_container(event, struct sim_upgrade, look);
	struct sim_cluster *c = u->c;

	if (is_upgraded(c)) {
		c->w->n.upgrades++;
		faults_hasten(u->faults, 1);
		return;
	}
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			check_label(c, &c->sds[i], c->sds[i].device[d]);
	sim_in(c->w, event, LOOK_NS);
}

static void on_answer(void *arg, int result, const Pb__Reply *reply)
{
	struct sim_upgrade *u = arg;

	if (is_upgraded(u->c))
		return;
	u->c->w->n.upgrades_blocked += !result && reply->r_case == PB__REPLY__R_UPGRADE;
	sim_in(u->c->w, &u->ask, AGAIN_NS);
}

static void on_ask(struct sim_event *event)
{
	struct sim_upgrade *u = sim_container(event, struct sim_upgrade, ask);
	struct ash_ctl *ctl = sim_ctl_port(u->c->operator_ctl);
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Upgrade body = PB__UPGRADE__INIT;

	body.force = sim_chance(u->c->w, 300);
	req.r_case = PB__REQUEST__R_UPGRADE;
	req.upgrade = &body;
	sim_trace(u->c->w, "event=upgrade force=%d", body.force);
	ctl->ops->call(ctl, &req, 5000, on_answer, u);
	if (sim_chance(u->c->w, 300))
		faults_hasten(u->faults, 1 + sim_below(u->c->w, 3 * SIM_MS));
}

void upgrade_start(struct sim_upgrade *u, struct sim_cluster *c, struct faults *faults,
		   uint64_t within_ns)
{
	*u = (struct sim_upgrade){.c = c, .faults = faults, .ask.fn = on_ask, .look.fn = on_look};
	sim_in(c->w, &u->look, 1);
	sim_in(c->w, &u->ask, 1 + sim_below(c->w, within_ns + within_ns / 4));
}

/* A client that was offline at the upgrade holds up splits and migrations until it reopens. */
static void on_reopen(struct sim_event *event)
{
	struct sim_upgrade *u = sim_container(event, struct sim_upgrade, reopen);

	if (change_idle(u->change))
		load_reopen_fixed_layouts(u->load);
	else
		sim_in(u->c->w, event, LOOK_NS);
}

void upgrade_finish(struct sim_upgrade *u, struct load *load, struct change *change)
{
	struct sim_cluster *c = u->c;

	if (!c || c->w->failed)
		return;
	if (sim_scheduled(&u->ask))
		sim_in(c->w, &u->ask, 1);
	if (!sim_run_until(c, is_upgraded, 60 * SIM_S) && !c->w->failed)
		sim_fail(c->w, "liveness", "the cluster is not upgraded 60 s after the last fault");
	sim_cancel(c->w, &u->ask);
	u->load = load;
	u->change = change;
	u->reopen.fn = on_reopen;
	on_reopen(&u->reopen);
}

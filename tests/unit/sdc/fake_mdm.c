// SPDX-License-Identifier: MIT
/* The MDM: what is true, told to the client in answers and pushes. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/list.h"
#include "common/shared/client/stall.h"
#include "tests/unit/sdc/fake_int.h"

static const uint8_t system_uuid[16] = {1, 2, 3, 4};

int fake_copy(const struct fake *f, uint32_t pg, int r)
{
	int first = f->row[pg].primary < 0 ? (int)pg : f->row[pg].primary;

	return (first + r) % FAKE_SDSS;
}

static void add_second_address(struct fake *f, Pb__Sds *sds, int i)
{
	static uint8_t ip[FAKE_SDSS][16];

	ip[i][14] = 1;
	ip[i][15] = (uint8_t)i;
	pb__sds_address__init(&f->address[i]);
	f->address[i].ip = (ProtobufCBinaryData){16, ip[i]};
	f->address[i].port = FAKE_PORT;
	f->address[i].transports = ASH_TRANSPORT_TCP;
	f->addresses[i] = &f->address[i];
	sds->extra_addresses = &f->addresses[i];
	sds->n_extra_addresses = 1;
}

static void build_map(struct fake *f, struct one_map *m)
{
	one_map_init(m, system_uuid, f->version);
	m->map.place_version = f->version;
	m->system.features = f->features;
	m->pool.min_write_replicas = f->below_minimum ? 2 : 0;
	for (int i = 0; i < FAKE_SDSS; i++) {
		uint8_t ip[16] = {[15] = (uint8_t)i};

		one_map_add_sds(m, ip, FAKE_PORT, f->version);
		m->dev[i].write_back = f->write_back[i];
		m->dev[i].sideline = f->sideline[i];
		m->dev[i].id += f->disks;
		m->dev[i].incarnation = f->opened;
		m->sds[i].domain = f->domain[i];
		m->sds[i].session = (ProtobufCBinaryData){16, f->sds[i].process};
		if (f->second_network)
			add_second_address(f, &m->sds[i], i);
	}
	m->pool.pg_count = f->unsplit ? FAKE_PGS / 2 : FAKE_PGS;
	m->pool.layout = f->layout;
	for (uint32_t pg = 0; pg < m->pool.pg_count; pg++) {
		int sds[2] = {fake_copy(f, pg, 0), fake_copy(f, pg, 1)};

		one_map_add_row(m, f->row[pg].gen, sds, 2, f->row[pg].primary >= 0);
		m->row[pg].cold_at = f->cold_at[pg];
		if (f->below_minimum)
			m->rep[pg][1].state = PB__REPLICA_STATE__REPLICA_ABSENT;
		for (int r = 0; r < 2; r++) {
			m->rep[pg][r].device += f->disks;
			m->rep[pg][r].incarnation = f->opened;
		}
	}
	if (f->removed)
		one_map_remove_sdc(m, f->version);
	if (!f->mapped)
		return;
	one_map_add_volume(m, f->size, f->version);
	m->vol.first_pg = f->first_pg;
	one_map_add_mapping(m, f->epoch, f->version);
	m->mapping.created = f->created;
	m->mapping.renewed = f->renewed;
	m->mapping.shared = f->shared;
	m->map.volumes[0]->unaware_sdc = f->unaware ? m->mapping.sdc : 0;
	pb__placement__init(&f->placement);
	f->placement.cold_at = f->left_cold_at;
	m->map.volumes[0]->placement = f->left_cold_at ? &f->placement : NULL;
	m->mapping.read_only = f->read_only;
	m->mapping.limits = &f->limits;
	m->pool.version = f->version;
	m->pool.read_from = f->nearest ? PB__READ_FROM__READ_NEAREST : PB__READ_FROM__READ_PRIMARY;
	pb__location__init(&f->location);
	f->location.local_sds = &f->local_sds;
	f->location.n_local_sds = f->local_sds != 0;
	m->mapping.location = &f->location;
}

static void push_event(struct fake *f, struct fake_event *e)
{
	struct one_map m;
	Pb__Push push;

	if (!f->sdc || !f->ctl_up)
		return;
	build_map(f, &m);
	one_push_init(&push, &m);
	f->ctl.events->on_push(f->ctl.owner, &push);
}

void fake_commit(struct fake *f, bool push)
{
	f->version++;
	if (push)
		fake_event_new(f, f->latency_ns, 0, push_event);
}

void fake_move(struct fake *f, uint32_t pg, int primary, bool push)
{
	fake_commit(f, push);
	f->row[pg] = (struct fake_row){f->version, primary};
}

static void answer_open(struct fake *f, const Pb__OpenVolume *req, struct one_reply *r)
{
	if (f->open_refusal) {
		one_reply_refused(r, f->open_refusal, "refused");
	} else if (req->volume_id != ONE_VOLUME && (f->renamed || strcmp(req->volume, "v1") != 0)) {
		one_reply_refused(r, ASH_E_NOT_FOUND, "no such volume");
	} else if (!f->mapped) {
		one_reply_refused(r, ASH_E_DENIED, "volume \"v1\" is not mapped");
	} else if (req->renews && req->renews != f->epoch) {
		one_reply_refused(r, ASH_E_DENIED, "a newer open has taken the volume");
	} else if (req->confirms_version) {
		f->unaware = req->confirms_version < f->version;
		fake_commit(f, true);
	} else {
		f->opens++;
		fake_commit(f, true);
		f->epoch = f->version;
		one_reply_opened(r, f->size, f->epoch);
		if (f->overtaken) {
			f->epoch = ++f->version;
			push_event(f, NULL);
		}
	}
}

static void take_stalls(struct fake *f, const Pb__ClientIo *report)
{
	assert(report->n_stalls <= ASH_STALL_REPORT_MAX);
	f->stall_reports += report->n_stalls > 0;
	for (size_t i = 0; i < report->n_stalls; i++) {
		unsigned at = 0;

		while (at < f->stall_count && f->stall[at].id != report->stalls[i]->id)
			at++;
		if (at == sizeof(f->stall) / sizeof(*f->stall))
			continue;
		f->stall[at] = *report->stalls[i];
		f->stall_count += at == f->stall_count;
	}
}

static void answer(struct fake *f, const Pb__Request *req, struct one_reply *r, struct one_map *m)
{
	one_reply_init(r);
	if (req->r_case == PB__REQUEST__R_SDC_REGISTER) {
		if (f->refuse_register)
			one_reply_refused(r, ASH_E_NOT_FOUND, "no SDC has this GUID");
		else
			one_reply_registered(r);
		r->reg.takes_stalls = !f->takes_no_stalls;
	} else if (req->r_case == PB__REQUEST__R_OPEN_VOLUME) {
		answer_open(f, req->open_volume, r);
	} else if (req->r_case == PB__REQUEST__R_CLIENT_IO) {
		if (req->client_io->n_volumes)
			f->reported_errors += req->client_io->volumes[0]->errors;
		take_stalls(f, req->client_io);
		pb__reply__init(&r->reply);
	} else {
		assert(req->r_case == PB__REQUEST__R_GET_MAP);
		build_map(f, m);
		one_reply_map(r, m);
	}
}

static void ctl_event(struct fake *f, struct fake_event *e)
{
	struct one_reply r;
	struct one_map m;

	if (f->ctl_up) {
		answer(f, e->req, &r, &m);
		e->done(e->arg, 0, &r.reply);
		if (e->req->r_case == PB__REQUEST__R_SDC_REGISTER && !f->refuse_register &&
		    !f->nothing_new)
			fake_event_new(f, f->latency_ns, 0, push_event);
	} else {
		e->done(e->arg, -ECONNRESET, NULL);
	}
	pb__request__free_unpacked(e->req, NULL);
}

static void ctl_call(struct ash_ctl *ctl, const Pb__Request *req, uint32_t timeout_ms,
		     void (*done)(void *arg, int result, const Pb__Reply *reply), void *arg)
{
	struct fake *f = ash_container_of(ctl, struct fake, ctl);
	size_t n = pb__request__get_packed_size(req);
	uint8_t *packed = malloc(n + 1);
	struct fake_event *e;

	f->ctl_calls++;
	pb__request__pack(req, packed);
	e = fake_event_new(f, f->ctl_up ? 2 * f->latency_ns : timeout_ms * FAKE_MS, 0, ctl_event);
	e->req = pb__request__unpack(NULL, n, packed);
	e->done = done;
	e->arg = arg;
	free(packed);
}
const struct ash_ctl_ops fake_ctl_ops = {.call = ctl_call};

void fake_ctl_set(struct fake *f, bool up)
{
	f->ctl_up = up;
	f->ctl.events->on_session(f->ctl.owner, up);
}

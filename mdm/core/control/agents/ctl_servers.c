// SPDX-License-Identifier: MIT
/* Keeps the replicated records of where daemons run, so that a dead server's are known. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"

#define LOOK_MS 500
#define ASK_AGAIN_MS 30000 /* an MDM may restart with another release between two looks */
#define ASK_RETRY_MS 2000
#define RECORDS_PER_COMMAND 256

struct mdm_report {
	bool known;
	Pb__Machine *machine;
	uint64_t ask_ns;
};

struct svc_servers {
	struct ash_htab mdms; /* struct mdm_report by id */
	uint64_t look_ns;
	uint64_t asked; /* the MDM whose answer is due; 0: none */
};

CONTROLLER_STATE(servers, svc_servers)

static struct mdm_report *report_of(struct mdm_service *svc, uint64_t mdm)
{
	struct mdm_report *r = ash_htab_get(&servers_of(svc)->mdms, mdm);

	if (!r && ash_htab_put(&servers_of(svc)->mdms, mdm, r = ash_xcalloc(1, sizeof(*r))))
		abort();
	return r;
}

/* The question that is in flight stays valid, unless the service ends. */
static void servers_forget(struct mdm_service *svc)
{
	struct svc_servers *own = servers_of(svc);
	struct mdm_report *r;
	size_t cursor = 0;

	while ((r = ash_htab_next(&own->mdms, &cursor, NULL))) {
		ash_pb_free(r->machine);
		free(r);
	}
	ash_htab_done(&own->mdms);
	*own = (struct svc_servers){.asked = own->asked};
}

/* ---------------------------------------------------------------- the other MDMs */

bool servers_mdm_report(struct mdm_service *svc, uint64_t mdm, const Pb__Machine **ret_report)
{
	struct mdm_report *r = report_of(svc, mdm);

	if (mdm == svc->own_id && !r->known)
		*r = (struct mdm_report){true, census_clean_report(svc->port->machine), 0};
	if (r->known)
		*ret_report = r->machine;
	return r->known;
}

static void on_hello(void *arg, const Pb__HelloReply *hello)
{
	struct mdm_service *svc = arg;
	const Pb__MdmMember *m = mdm_find(svc->st, PB__KIND__KIND_MDM, servers_of(svc)->asked);
	struct mdm_report *r = report_of(svc, servers_of(svc)->asked);

	servers_of(svc)->asked = servers_of(svc)->look_ns = 0;
	/* Another MDM may have taken over the address. */
	if (!hello || !m || strcmp(hello->mdm_name, m->name) != 0 ||
	    !mdm_bytes_equal(&hello->system, &svc->st->system->uuid))
		return;
	ash_pb_free(r->machine);
	*r = (struct mdm_report){true, census_clean_report(hello->machine),
				 svc_now(svc) + ASK_AGAIN_MS * SVC_MS};
}

static void ask_mdms(struct mdm_service *svc, uint64_t now)
{
	MDM_EACH(svc->st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		struct mdm_report *r = report_of(svc, m->id);

		if (!census_mdm_is_up(svc, m)) {
			r->ask_ns = 0;
		} else if (m->id != svc->own_id && now >= r->ask_ns && !servers_of(svc)->asked) {
			r->ask_ns = now + ASK_RETRY_MS * SVC_MS;
			servers_of(svc)->asked = m->id;
			svc->port->member_hello(svc->port, m, on_hello, svc);
		}
	}
}

/* ---------------------------------------------------------------- records and holds */

static void propose(struct mdm_service *svc, Pb__CmdServer *c)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_SERVER;
	cmd.server = c;
	proposer_submit(svc, PROPOSER_SERVERS, &cmd, NULL, NULL);
}

static bool needs_record(const Pb__Server *server, const Pb__Daemon *d)
{
	return d->machine && (daemon_is_member(d) ||
			      (d->key.len && d->machine->id && census_has_members(server)));
}

static bool is_recorded(const Pb__Daemon *record, const Pb__Daemon *d)
{
	return record->machine->id == d->machine->id && mdm_bytes_equal(&record->key, &d->key) &&
	       !strcmp(record->machine->hostname, d->machine->hostname) &&
	       !strcmp(record->machine->release, d->machine->release);
}

/* Sets the flag of @d's record in @kept, and adds a new record to @c if that is outdated. */
static void compare(const struct mdm_state *st, const Pb__Daemon *d, bool *kept, Pb__CmdServer *c)
{
	const Pb__Daemon *record = mdm_daemon_record(st, d->kind, d->id);
	Pb__Daemon wanted = PB__DAEMON__INIT;
	Pb__Machine machine = *d->machine;

	machine.boot = machine.certificate_expires_unix_s = 0;
	if (d->kind == MDM_DAEMON(CLIENT)) /* its programs may be of several releases */
		machine.release = (char *)"";
	wanted.kind = d->kind;
	wanted.id = d->id;
	wanted.key = d->key;
	wanted.machine = &machine;
	if (record)
		kept[mdm_daemon_place(st, d->kind, d->id)] = true;
	if ((!record || !is_recorded(record, &wanted)) && c->n_daemons < RECORDS_PER_COMMAND)
		MDM_LIST_ADD(c, daemons, &wanted);
}

static void update_records(struct mdm_service *svc)
{
	const Pb__ServerRecords *records = mdm_server_records(svc->st);
	ash_auto_free bool *kept = ash_xcalloc(records->n_daemons + 1, sizeof(*kept));
	Pb__CmdServer *c = ash_pb_clone(&(Pb__CmdServer)PB__CMD_SERVER__INIT);
	census_auto struct census census = census_take(svc);

	c->op = MDM_SERVER_OP(RECORD);
	for (size_t i = 0; i < census.count; i++)
		for (size_t k = 0; k < census.servers[i]->n_daemons; k++)
			if (needs_record(census.servers[i], census.servers[i]->daemons[k]))
				compare(svc->st, census.servers[i]->daemons[k], kept, c);
	for (size_t i = 0; i < records->n_daemons && c->n_daemons < RECORDS_PER_COMMAND; i++) {
		Pb__Daemon gone = PB__DAEMON__INIT;

		gone.kind = records->daemons[i]->kind;
		gone.id = records->daemons[i]->id;
		if (!kept[i])
			MDM_LIST_ADD(c, daemons, &gone);
	}
	if (c->n_daemons)
		propose(svc, c);
	ash_pb_free(c);
}

static bool expire_hold(struct mdm_service *svc)
{
	const Pb__ServerRecords *records = mdm_server_records(svc->st);
	Pb__CmdServer c = PB__CMD_SERVER__INIT;

	for (size_t i = 0; i < records->n_holds && !c.hold; i++)
		if (records->holds[i]->until_ms <= mdm_hold_time(svc->st, svc_unix_ms(svc)))
			c.hold = records->holds[i];
	c.op = MDM_SERVER_OP(EXPIRE);
	if (c.hold)
		propose(svc, &c);
	return c.hold;
}

/* Asks the other MDMs for their machines, replicates the daemons' reports, and expires holds. */
static void ctl_servers(struct mdm_service *svc, uint64_t now)
{
	struct svc_servers *own = servers_of(svc);

	if (now < own->look_ns || proposer_in_flight(svc, PROPOSER_SERVERS))
		return;
	own->look_ns = now + LOOK_MS * SVC_MS;
	if (svc->port->member_hello)
		ask_mdms(svc, now);
	if (mdm_gate_enabled(svc->st, ASH_GATE_SERVERS) && !expire_hold(svc) && svc->port->machine)
		update_records(svc);
}

/* ---------------------------------------------------------------- queries */

void servers_report(struct mdm_service *svc, Pb__QueryReply *q)
{
	struct census census = census_take(svc);

	for (size_t i = 0; i < census.count; i++)
		for (size_t k = 0; k < census.servers[i]->n_daemons; k++)
			mdm_set_bytes(&census.servers[i]->daemons[k]->key, NULL, 0);
	q->servers = census.servers;
	q->n_servers = census.count;
}

static void servers_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	const Pb__ServerRecords *records = mdm_server_records(svc->st);

	for (size_t i = 0; i < records->n_holds; i++) {
		const Pb__Hold *hold = records->holds[i];
		const Pb__Operation *op = mdm_operation_rolling(svc->st);

		if (hold->maintenance) {
			mdm_reason_add(
				q, MDM_WARNING, "SERVER_HELD", "server", hold->server_name,
				"server \"%s\" is in maintenance; when it is back, run `ashlar server exit-maintenance %s`",
				hold->server_name, hold->server_name);
			continue;
		}
		if (op && mdm_operation_hold(svc->st, op) == hold) {
			mdm_reason_add(
				q, MDM_WARNING, "SERVER_HELD", "server", hold->server_name,
				"server \"%s\" is being restarted; see `ashlar operation show "
				"%" PRIu64 "`",
				hold->server_name, op->id);
			continue;
		}
		mdm_reason_add(
			q, MDM_WARNING, "SERVER_HELD", "server", hold->server_name,
			"server \"%s\" is held by %s%s%s%s; when it is back, run `ashlar server "
			"release %s`",
			hold->server_name, hold->held_by, *hold->reason ? " (" : "", hold->reason,
			*hold->reason ? ")" : "", hold->server_name);
	}
}

const struct controller servers_controller = {
	.state_bytes = sizeof(struct svc_servers),
	.release = servers_forget,
	.keeps_state = true,
	.tick = ctl_servers,
	.report = servers_health,
};

/* SPDX-License-Identifier: MIT */
/*
 * An MDM that is to go on alone first only listens: data servers come and say what they know, and
 * get nothing. When all have spoken, and nobody knows more than is here, the system is taken over
 * with one command (recover.h says why that is right). Else all stays as it was.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/switches.h"
#include "mdm/core/access/access.h"
#include "mdm/core/request/request.h"
#include "mdm/core/state/recover.h"

#define LISTEN_MS 12000 /* servers look for an MDM every three seconds at least */
#define CLIENTS_MS 3000 /* and so do clients, of whom nobody knows how many live */

/* A data server: one of the map, or one that only others know. Or a client. */
struct heard {
	bool client;
	uint64_t sds; /* 0: not in the map */
	uint8_t uuid[16];
	char name[64];
	struct recover_report report;
};

struct mdm_recovery {
	struct recover_trail trail;
	struct mdm_service *svc; /* NULL: the log is being read */
	Pb__MdmMember *self;
	const Pb__MdmChange *asked; /* borrowed: names what is given up */
	struct recover_lost lost, lost_devices;
	struct heard *heard;
	size_t heard_count;
	uint64_t until_ns;	/* 0: has not begun to listen */
	struct ash_error wrong; /* with what was asked */
	bool decided;
	struct mdm_principal actor;
	mdm_port_done done;
	void *arg;
};

struct mdm_recovery *mdm_recovery_new(void)
{
	return ash_xcalloc(1, sizeof(struct mdm_recovery));
}

void mdm_recovery_set_actor(struct mdm_recovery *r, const struct mdm_session *s)
{
	r->actor = s->principal;
	r->actor.audited = true;
}

void mdm_recovery_free(struct mdm_recovery *r)
{
	if (!r)
		return;
	recover_trail_done(&r->trail);
	if (r->self)
		ash_pb_free(r->self);
	free(r->lost.id);
	free(r->lost_devices.id);
	free(r->heard);
	free(r);
}

void mdm_recovery_note(struct mdm_recovery *r, const struct mdm_state *st, bool snapshot)
{
	recover_note(&r->trail, st, snapshot);
}

/* ---------------------------------------------------------------- what was heard */

static struct ash_error take_names(const struct mdm_state *st, int kind, char **names, size_t count,
				   struct recover_lost *ret_lost)
{
	ret_lost->id = ash_xcalloc(count + 1, sizeof(*ret_lost->id));
	for (size_t i = 0; i < count; i++) {
		const void *obj = mdm_find_name(st, kind, names[i], 0, NULL);

		if (!obj)
			return ash_error_make(ASH_E_NOT_FOUND, "there is no %s \"%.63s\"",
					      mdm_kind_info(kind)->noun, names[i]);
		ret_lost->id[ret_lost->count++] = mdm_obj_id(obj);
	}
	return ash_error_ok();
}

/* The log has been read: now the state is there. */
static struct ash_error begin(struct mdm_recovery *r)
{
	const struct mdm_state *st = r->svc->st;
	struct ash_error err;

	if (!st->system)
		return ash_error_make(ASH_E_STATE, "the log of this MDM has no system in it");
	err = take_names(st, PB__KIND__KIND_SDS, r->asked->lost_sds, r->asked->n_lost_sds,
			 &r->lost);
	if (!ash_failed(&err))
		err = take_names(st, PB__KIND__KIND_DEVICE, r->asked->lost_devices,
				 r->asked->n_lost_devices, &r->lost_devices);
	return err;
}

static void begin_once(struct mdm_recovery *r)
{
	if (r->until_ns)
		return;
	r->until_ns = svc_now(r->svc) + LISTEN_MS * SVC_MS;
	r->wrong = begin(r);
}

static struct heard *find(const struct mdm_recovery *r, const uint8_t uuid[16])
{
	for (size_t i = 0; i < r->heard_count; i++)
		if (!memcmp(r->heard[i].uuid, uuid, 16))
			return &r->heard[i];
	return NULL;
}

static struct heard *hear(struct mdm_recovery *r, const ProtobufCBinaryData *uuid, const char *name)
{
	struct heard *h = find(r, uuid->data);

	if (h)
		return h;
	r->heard = ash_xrealloc(r->heard, (r->heard_count + 1) * sizeof(*r->heard));
	h = &r->heard[r->heard_count++];
	memset(h, 0, sizeof(*h));
	memcpy(h->uuid, uuid->data, 16);
	snprintf(h->name, sizeof(h->name), "%s", name);
	return h;
}

/* It may be restarted meanwhile, and forget. */
static void note(struct mdm_recovery *r, struct heard *h, struct recover_report now,
		 uint64_t version)
{
	if (h->report.unknown > now.unknown)
		now.unknown = h->report.unknown;
	if (h->report.loose > now.loose)
		now.loose = h->report.loose;
	h->report = now;
	svc_trace(r->svc, ASH_LOG_NOTICE, "event=recovery_heard who=%s map=%llu unknown=%llu",
		  h->name, (unsigned long long)version, (unsigned long long)now.unknown);
}

static void hear_server(struct mdm_session *s, const Pb__SdsRegister *q)
{
	struct mdm_recovery *r = s->svc->recovery;
	const Pb__Sds *sds = mdm_find_sds_uuid(s->svc->st, &q->uuid);
	struct heard *h;

	if (q->uuid.len != 16)
		return;
	h = hear(r, &q->uuid, sds ? sds->name : s->name);
	h->sds = sds ? sds->id : 0;
	note(r, h, recover_judge(&r->trail, s->svc->st, q, &r->lost_devices), q->map_version);
}

/* What it was told last may have reached no server, or none that remembers: a volume that it has
 * written, an open. */
static void hear_client(struct mdm_session *s, const Pb__SdcRegister *q)
{
	struct mdm_recovery *r = s->svc->recovery;
	struct heard *h;

	if (q->guid.len != 16)
		return;
	h = hear(r, &q->guid, q->name);
	h->client = true;
	note(r, h, recover_judge_client(&r->trail, s->svc->st, q), q->map_version);
}

void recovery_request(struct mdm_session *s, const Pb__Request *req)
{
	struct ash_error err =
		ash_error_make(ASH_E_UNREACHABLE, "quorum recovery is in progress on this MDM");

	/* Before that the log is still being read. */
	if (s->svc->leader)
		begin_once(s->svc->recovery);
	if (s->svc->leader && s->svc->st->system) {
		if (req->r_case == PB__REQUEST__R_SDS_REGISTER)
			hear_server(s, req->sds_register);
		else if (req->r_case == PB__REQUEST__R_SDC_REGISTER)
			hear_client(s, req->sdc_register);
	}
	svc_reply_error(s, req->id, &err);
}

/* ---------------------------------------------------------------- the decision */

/* Ids of those that have to report, and have not. One that never came knows nothing. */
static size_t missing(const struct mdm_recovery *r, uint64_t *ret_ids, char *names, size_t room)
{
	size_t n = 0;

	*names = '\0';
	MDM_EACH(r->svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		if (sds->uuid.len != 16 || find(r, sds->uuid.data) ||
		    recover_is_lost(&r->lost, sds->id))
			continue;
		if (n < 8)
			snprintf(names + strlen(names), room - strlen(names), "%s\"%.40s\"",
				 n ? ", " : "", sds->name);
		ret_ids[n++] = sds->id;
	}
	if (n > 8)
		snprintf(names + strlen(names), room - strlen(names), " and %zu more", n - 8);
	return n;
}

static struct ash_error knows_more(const struct mdm_recovery *r, const struct heard *h,
				   uint64_t more)
{
	const char *what = h->client ? "client" : "data server";

	if (!h->report.unknown)
		return ash_error_make(
			ASH_E_STATE,
			"%s \"%s\" was restarted and has seen map version %llu, which "
			"cannot be verified against this MDM's log. Restore the state "
			"directory of a lost MDM, or see `ashlar mdm restore --help`",
			what, h->name, (unsigned long long)more);
	return ash_error_make(
		ASH_E_STATE,
		"%s \"%s\" has seen map version %llu, which is not in the log of this MDM "
		"(it ends at %llu): later writes depend on changes that would be lost. "
		"Recover from another surviving MDM, or see `ashlar mdm restore --help`",
		what, h->name, (unsigned long long)more, (unsigned long long)r->svc->st->version);
}

static struct ash_error check_known(const struct mdm_recovery *r)
{
	for (size_t i = 0; i < r->heard_count; i++) {
		uint64_t more = recover_doubt(&r->trail, &r->heard[i].report);

		if (recover_is_lost(&r->lost, r->heard[i].sds))
			return ash_error_make(
				ASH_E_STATE,
				"SDS \"%s\" was declared lost but is reporting: remove it "
				"from --lost-sds",
				r->heard[i].name);
		if (more && ASH_RULE(RECOVER_ALL))
			return knows_more(r, &r->heard[i], more);
	}
	return ash_error_ok();
}

static size_t servers(const struct mdm_recovery *r)
{
	size_t n = 0;

	for (size_t i = 0; i < r->heard_count; i++)
		n += !r->heard[i].client;
	return n;
}

static struct ash_error check_all_heard(const struct mdm_recovery *r)
{
	const struct mdm_state *st = r->svc->st;
	size_t all = st->table[PB__KIND__KIND_SDS].count;
	ash_auto_free uint64_t *ids = ash_xcalloc(all + 1, sizeof(*ids));
	struct recover_cost cost;
	char names[420];
	size_t n = missing(r, ids, names, sizeof(names));

	for (size_t i = 0; i < r->heard_count && !n; i++)
		if (r->heard[i].report.unseen)
			return ash_error_make(
				ASH_E_STATE,
				"device \"%s\" is missing: \"%s\" restarted without it, "
				"and only its label shows whether it took degraded writes. "
				"Restore it, or declare it with --lost-device",
				mdm_name(st, PB__KIND__KIND_DEVICE, r->heard[i].report.unseen),
				r->heard[i].name);
	if (!n && (servers(r) || !r->lost.count))
		return ash_error_ok();
	if (!n)
		return ash_error_make(ASH_E_STATE,
				      "no SDS has reported: this MDM may be partitioned while "
				      "the others still run");
	cost = recover_count(st, ids, n);
	return ash_error_make(
		ASH_E_STATE,
		"%.160s did not report and may have seen newer changes. Start them, or "
		"declare them with --lost-sds: %u PGs then keep one replica, which lacks "
		"the last writes if it was stale before the loss; %u have none elsewhere",
		names, cost.halved, cost.gone);
}

static void end(struct mdm_recovery *r, const struct ash_error *err)
{
	r->decided = true;
	r->done(r->arg, err);
}

static void on_recovered(struct mdm_service *svc, void *arg, int result,
			 const struct mdm_result *res)
{
	struct mdm_recovery *r = svc->recovery;
	struct ash_error err;

	if (svc->closing || !r)
		return;
	err = svc_outcome(svc, result, res);
	if (!ash_failed(&err))
		snprintf(err.message, sizeof(err.message),
			 "%zu SDSs reported, %zu were declared lost", servers(r), r->lost.count);
	end(r, &err);
}

static void take_over(struct mdm_recovery *r)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdRecover c = PB__CMD_RECOVER__INIT;

	r->decided = true;
	c.dr_epoch = r->svc->st->system->dr_epoch + 1;
	c.member = r->self;
	c.together = true;
	c.n_lost_sds = r->lost.count;
	c.lost_sds = r->lost.id;
	c.n_lost_devices = r->lost_devices.count;
	c.lost_devices = r->lost_devices.id;
	cmd.c_case = PB__COMMAND__C_RECOVER;
	cmd.recover = &c;
	audit_propose(r->svc, &r->actor, &cmd, on_recovered, NULL);
}

/* ---------------------------------------------------------------- begin and end */

static bool knows_servers(const struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->uuid.len)
			return true;
	return false; /* nor those that were added and had not come yet */
}

/* Until then a client that lives would have come. A log without data servers may be from before
 * they were added: whoever has reported, one may come that knows more. */
static uint64_t clients_until(const struct mdm_recovery *r)
{
	bool any = r->svc->st->table[PB__KIND__KIND_SDC].count;

	if (!knows_servers(r->svc->st))
		return r->until_ns;
	return r->until_ns - (LISTEN_MS - (any ? CLIENTS_MS : 0)) * SVC_MS;
}

void recovery_look(struct mdm_service *svc, uint64_t now)
{
	struct mdm_recovery *r = svc->recovery;
	struct ash_error err, missing = ash_error_ok();

	if (r->decided)
		return;
	begin_once(r);
	err = r->wrong;
	if (!ash_failed(&err))
		missing = check_all_heard(r);
	if (!ash_failed(&err) && now < (ash_failed(&missing) ? r->until_ns : clients_until(r)))
		return;
	/* What somebody knows says more than who is missing. */
	if (!ash_failed(&err))
		err = check_known(r);
	if (!ash_failed(&err))
		err = missing;
	if (ash_failed(&err))
		end(r, &err);
	else
		take_over(r);
}

void mdm_service_recover(struct mdm_service *svc, struct mdm_recovery *r, const Pb__MdmMember *self,
			 const Pb__MdmChange *asked, mdm_port_done done, void *arg)
{
	svc->recovery = r;
	r->svc = svc;
	r->self = ash_pb_clone(self);
	r->asked = asked;
	r->done = done;
	r->arg = arg;
}

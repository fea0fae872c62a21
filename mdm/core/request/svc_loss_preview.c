// SPDX-License-Identifier: MIT
/* What a removal or a rollback with --accept-data-loss would do. Nothing is changed. */
#include <stdio.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/iso_time.h"
#include "common/base/plural.h"
#include "common/map/media.h"
#include "mdm/core/control/rollback.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/outage_set.h"
#include "mdm/core/state/returned.h"

#define OUTCOME(name) PB__LOSS_OUTCOME__LOSS_##name
#define OUTCOME_BITS 3

struct preview {
	const struct mdm_state *st;
	Pb__LossPreview *reply;
	struct ash_htab parts; /* by outcome, and by the device or else the pool */
};

static Pb__LossPart *part_of(struct preview *p, Pb__LossOutcome outcome, uint64_t pool,
			     uint64_t device)
{
	uint64_t key = (device ?: pool) << OUTCOME_BITS | outcome;
	Pb__LossPart *part = ash_htab_get(&p->parts, key);

	if (part)
		return part;
	part = ash_xcalloc(1, sizeof(*part));
	pb__loss_part__init(part);
	part->outcome = outcome;
	part->pool = pool;
	part->device = device;
	p->reply->parts = mdm_list_grow(p->reply->parts, p->reply->n_parts);
	p->reply->parts[p->reply->n_parts++] = part;
	if (ash_htab_put(&p->parts, key, part))
		abort();
	return part;
}

/* Counts a PG. A time that is unknown for one PG is so for the part. */
static void count(struct preview *p, Pb__LossOutcome outcome, uint64_t device, uint64_t since_s)
{
	Pb__LossPart *part = part_of(p, outcome, mdm_device(p->st, device)->pool, device);

	part->stale_since_unix_s = part->pgs++ ? MIN(part->stale_since_unix_s, since_s) : since_s;
}

static bool is_intact(const struct mdm_state *st, const struct mdm_replica *r)
{
	const Pb__Device *dev = mdm_device(st, r->device);

	return !mdm_replica_was_salvaged(dev, r) && !ash_device_is_damaged(dev);
}

/* Another member of the last in-sync set: the best that is up, else an intact one. Or NULL. */
static const struct mdm_replica *other_member(const struct mdm_state *st, const struct mdm_row *row,
					      uint64_t device)
{
	uint64_t up = mdm_outage_candidate(st, row).device;
	const struct mdm_replica *found = NULL;

	for (const struct mdm_replica *r = row->replica; r < row->replica + row->replicas; r++) {
		if (r->device == device || !mdm_outage_awaits(row, r->device))
			continue;
		if (r->device == up)
			return r;
		if (!found || !is_intact(st, found))
			found = r;
	}
	return found;
}

static void foresee_removal(struct preview *p, const struct mdm_row *row, const Pb__Device *dev,
			    uint64_t sds)
{
	const struct mdm_replica *other = other_member(p->st, row, dev->id);
	int at = mdm_newest_stale_replica(p->st, row, dev->id, sds);

	if (other)
		count(p, is_intact(p->st, other) ? OUTCOME(CURRENT) : OUTCOME(DAMAGED),
		      other->device, 0);
	else if (at >= 0)
		count(p, OUTCOME(STALE), row->replica[at].device,
		      row->replica[at].current_until_unix_s);
	else
		part_of(p, OUTCOME(NO_REPLICA), dev->pool, 0)->pgs++;
}

/* Of the replicas that the rollback overwrites, it names the one with the most data. */
static void foresee_rollback(struct preview *p, const struct mdm_row *row, const Pb__Device *dev)
{
	const struct mdm_replica *other = other_member(p->st, row, dev->id);
	int at = mdm_newest_stale_replica(p->st, row, dev->id, 0);

	count(p, OUTCOME(DAMAGED), dev->id, 0);
	if (other)
		count(p, OUTCOME(DISCARDS_CURRENT), other->device, 0);
	else if (at >= 0)
		count(p, OUTCOME(DISCARDS_STALE), row->replica[at].device,
		      row->replica[at].current_until_unix_s);
}

static void foresee_stale(struct preview *p, const struct mdm_row *row, const Pb__Device *dev)
{
	const struct mdm_replica *own = mdm_outage_fallback(row, dev->id);

	if (own)
		count(p, OUTCOME(DISCARDS_STALE), dev->id, own->current_until_unix_s);
}

static void foresee_device(struct preview *p, const Pb__Command *cmd, const Pb__Device *dev)
{
	MDM_EACH_TABLE(p->st, dev->pool, rows)
		for (const struct mdm_row *row = rows->row; row < rows->row + rows->pg_count;
		     row++) {
			if (!mdm_outage_awaits(row, dev->id))
				foresee_stale(p, row, dev);
			else if (cmd->c_case == PB__COMMAND__C_ACCEPT_ROLLBACK)
				foresee_rollback(p, row, dev);
			else
				foresee_removal(p, row, dev,
						cmd->remove->kind == PB__KIND__KIND_SDS ? dev->sds
											: 0);
		}
}

static void describe(const struct mdm_state *st, Pb__LossPart *part)
{
	const Pb__Device *dev = mdm_device(st, part->device);
	const char *pool = mdm_name(st, PB__KIND__KIND_POOL, part->pool);
	char since[ASH_ISO_TIME_TEXT] = "an unknown time", device[128] = "", what[256], text[400];

	if (part->stale_since_unix_s)
		ash_iso_time(part->stale_since_unix_s, since);
	if (dev)
		snprintf(device, sizeof(device), "device \"%s\"%s", dev->name,
			 mdm_device_usable(st, dev) ? "" : " (not up)");
	switch (part->outcome) {
	case OUTCOME(CURRENT):
		snprintf(
			what, sizeof(what),
			"activates the current replica on %s; no flushed write is lost unless it is damaged",
			device);
		break;
	case OUTCOME(STALE):
		snprintf(what, sizeof(what),
			 "activates the replica on %s, stale since %s; later writes are lost",
			 device, since);
		break;
	case OUTCOME(DAMAGED):
		snprintf(
			what, sizeof(what),
			"activates what is left on %s; blocks may fail, or revert to data of unknown age",
			device);
		break;
	case OUTCOME(DISCARDS_CURRENT):
		snprintf(what, sizeof(what), "discards the current replica on %s", device);
		break;
	case OUTCOME(DISCARDS_STALE):
		snprintf(what, sizeof(what),
			 "discards the newest stale replica, on %s, stale since %s", device, since);
		break;
	case OUTCOME(NO_REPLICA):
		snprintf(what, sizeof(what), "finds no replica to activate");
		break;
	default:
		snprintf(text, sizeof(text),
			 "pool \"%s\": gives up the sealed chunks that have too few other shards",
			 pool);
		mdm_set_string(&part->text, text);
		return;
	}
	snprintf(text, sizeof(text), "pool \"%s\", %u PG%s: %s", pool, ASH_PLURAL(part->pgs), what);
	mdm_set_string(&part->text, text);
}

/* Sets *@ret_kind and *@ret_id to the device or SDS of a resolved @cmd. */
static struct ash_error find_subject(const struct mdm_state *st, const Pb__Command *cmd,
				     int *ret_kind, uint64_t *ret_id)
{
	bool removes = cmd->c_case == PB__COMMAND__C_REMOVE;
	int kind = removes ? (int)cmd->remove->kind : PB__KIND__KIND_DEVICE;
	uint64_t id = removes ? cmd->remove->id : cmd->accept_rollback->device;

	if (!mdm_find(st, kind, id))
		return mdm_no_such(kind, id);
	*ret_kind = kind;
	*ret_id = id;
	return ash_error_ok();
}

static uint64_t domain_of(const struct mdm_state *st, int kind, uint64_t id)
{
	return mdm_sds(st, kind == PB__KIND__KIND_SDS ? id : mdm_device(st, id)->sds)->domain;
}

static struct ash_error foresee_refusal(struct mdm_service *svc, Pb__Command *cmd, uint64_t id)
{
	struct ash_error err = admin_foresee_absence(svc, cmd);

	if (ash_failed(&err) || cmd->c_case == PB__COMMAND__C_REMOVE)
		return err;
	err = rollback_check_accept(svc, mdm_device(svc->st, id));
	return ash_failed(&err) ? err : rollback_check_discarded(svc, mdm_device(svc->st, id));
}

static Pb__LossPreview *foresee(struct mdm_service *svc, Pb__Command *cmd, int kind, uint64_t id)
{
	struct preview p = {.st = svc->st, .reply = ash_xcalloc(1, sizeof(*p.reply))};
	struct ash_error refusal = foresee_refusal(svc, cmd, id);

	pb__loss_preview__init(p.reply);
	p.reply->refusal_code = refusal.code;
	mdm_set_string(&p.reply->refusal, ash_failed(&refusal) ? refusal.message : "");
	MDM_EACH(p.st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_belongs(p.st, dev, kind, id) && mdm_pool(p.st, dev->pool)->had_volume)
			foresee_device(&p, cmd, dev);
	for (size_t i = 0; cmd->c_case == PB__COMMAND__C_REMOVE && i < cmd->remove->n_lose_shards;
	     i++)
		part_of(&p, OUTCOME(SHARDS), cmd->remove->lose_shards[i], 0);
	for (size_t i = 0; i < p.reply->n_parts; i++)
		describe(p.st, p.reply->parts[i]);
	ash_htab_done(&p.parts);
	return p.reply;
}

static bool accepts_loss(const Pb__Command *cmd)
{
	if (!cmd || cmd->parts || cmd->n_preconditions || cmd->step || cmd->restore_attempt)
		return false;
	if (cmd->c_case == PB__COMMAND__C_ACCEPT_ROLLBACK)
		return cmd->accept_rollback->accept_loss;
	return cmd->c_case == PB__COMMAND__C_REMOVE && cmd->remove->accept_loss &&
	       cmd->remove->force &&
	       (cmd->remove->kind == PB__KIND__KIND_DEVICE ||
		cmd->remove->kind == PB__KIND__KIND_SDS);
}

void svc_loss_preview(struct mdm_session *s, uint64_t id, const Pb__Admin *r)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__Admin scoped = *r;
	struct ash_error err;
	uint64_t subject = 0;
	Pb__Command *cmd;
	int kind = 0;

	if (!accepts_loss(r->command)) {
		err = ash_error_make(ASH_E_INVALID,
				     "only a removal or a rollback that accepts a loss "
				     "of data has a preview");
		svc_reply_error(s, id, &err);
		return;
	}
	cmd = ash_pb_clone(r->command);
	scoped.tenant_id = s->principal.tenant;
	err = svc_resolve(s->svc, &scoped, cmd);
	if (!ash_failed(&err))
		err = find_subject(s->svc->st, cmd, &kind, &subject);
	if (!ash_failed(&err)) /* it could not say what is current */
		err = mdm_check_no_dissent(s->svc->st, domain_of(s->svc->st, kind, subject));
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
	} else {
		reply.r_case = PB__REPLY__R_LOSS_PREVIEW;
		reply.loss_preview = foresee(s->svc, cmd, kind, subject);
		svc_reply(s, id, &reply);
		ash_pb_free(reply.loss_preview);
	}
	ash_pb_free(cmd);
}

// SPDX-License-Identifier: MIT
/* A session's LUNs, which follow the units of its target. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "sdt/core/scsi/scsi_int.h"

#define FLAT_SPACE 0x4000u
#define ISID_RANDOM 2		      /* its type, in the top two bits */
#define ANY_RANDOM_PORT "random ISID" /* stands for all such ports of a host */
#define RECONNECT_MS 60000	      /* libiscsi waits for up to 30 s between its attempts */

static struct scsi_nexus *nexus_of(struct sdt_nexus *nexus)
{
	return ash_container_of(nexus, struct scsi_nexus, nexus);
}

/* ---------------------------------------------------------------- one LUN */

static void on_lost(struct sdt_nexus *nexus)
{
	nexus_of(nexus)->epoch++;
	nexus_of(nexus)->watching = false;
	nexus_of(nexus)->session->ops->lost(nexus_of(nexus));
}

static void on_resized(struct sdt_nexus *nexus)
{
	scsi_attention_raise(nexus_of(nexus), SCSI_UA_CAPACITY_CHANGED);
}

static void on_notice(struct sdt_nexus *nexus, enum sdt_pr_notice notice, bool aborted)
{
	scsi_attention_notice(nexus_of(nexus), notice);
	if (aborted)
		nexus_of(nexus)->session->ops->preempted(nexus_of(nexus));
}

static bool knows_any_random_port(const struct scsi_nexus *n)
{
	return n->session->random_isid &&
	       sdt_lu_knows_port(n->nexus.lu, n->session->host, ANY_RANDOM_PORT);
}

/* A session that has used no LUN yet may have reconnected, and mean any. */
static bool may_have_stale_neighbor(const struct scsi_nexus *of)
{
	ash_list_each(l, &of->session->target->sessions) {
		const struct scsi_session *other = ash_container_of(l, struct scsi_session, link);
		const struct scsi_nexus *n = other->luns[of->lun];

		if (other->random_isid && strcmp(other->host, of->session->host) == 0 &&
		    (!other->used_luns || (n && n->used && !n->recognised)))
			return true;
	}
	return false;
}

/*
 * libiscsi, and so QEMU, reconnects with a new random ISID and may not identify the LUN again.
 * The rightful user then looks like a stale one. All such ports of a host are therefore admitted,
 * but only once a stale one would have shown itself.
 */
static void watch_neighbors(struct scsi_nexus *n)
{
	uint64_t now_ms = sdt_now_ms(n->session->target->node);

	if (knows_any_random_port(n)) {
		n->watching = false;
		return;
	}
	if (may_have_stale_neighbor(n))
		n->trust_ms = now_ms + RECONNECT_MS;
	if (now_ms >= n->trust_ms)
		sdt_lu_add_port(n->nexus.lu, n->session->host, ANY_RANDOM_PORT, false);
	else
		n->session->unsettled = true;
}

static void recognise(struct scsi_nexus *n)
{
	struct scsi_session *s = n->session;
	bool any;

	if (!n->nexus.active)
		return;
	any = knows_any_random_port(n);
	if (n->identified && !any)
		sdt_lu_add_port(n->nexus.lu, s->host, s->port, s->random_isid);
	n->recognised = n->identified ||
			(!n->replaced && (any || sdt_lu_knows_port(n->nexus.lu, s->host, s->port)));
	if (n->watching || !n->identified || !s->random_isid || any)
		return;
	n->watching = s->unsettled = true;
	n->trust_ms = sdt_now_ms(s->target->node) + RECONNECT_MS;
}

void scsi_nexus_identified(struct scsi_nexus *nexus)
{
	nexus->identified = true;
	nexus->attentions &= ~(1u << SCSI_UA_INQUIRY_CHANGED);
	recognise(nexus);
}

/* As after a new login, since a RESERVE(6) has ended with the previous nexus. */
static void connect_lu(struct scsi_nexus *n, struct sdt_lu *lu)
{
	static const struct sdt_nexus_ops ops = {on_lost, on_resized, on_notice};

	sdt_nexus_begin(&n->nexus, lu, n->session->port, &ops);
	scsi_attention_raise(n, SCSI_UA_POWER_ON);
	recognise(n);
	if (!n->recognised)
		scsi_attention_raise(n, SCSI_UA_INQUIRY_CHANGED);
}

static void disconnect_lu(struct scsi_nexus *n)
{
	n->epoch += n->nexus.active;
	n->watching = false;
	sdt_nexus_end(&n->nexus);
}

static void set_present(struct scsi_nexus *n, bool present)
{
	n->present = present;
	n->session->luns_changed = true;
	n->session->lun_changes++;
}

static void set_unit(struct scsi_nexus *n, struct sdt_unit *unit)
{
	if (n->unit)
		n->unit->users--;
	n->unit = unit;
	if (!unit)
		return;
	unit->users++;
	n->replaced = (n->volume && n->volume != unit->volume) || (n->replaced && !n->identified);
	n->volume = unit->volume;
	n->contents = unit->pub->contents;
	n->attentions = 0;
	n->identified = n->recognised = n->suspended = false;
	set_present(n, true);
}

static void follow(struct scsi_nexus *n, const Pb__Publication *pub)
{
	struct sdt_lu *lu = sdt_unit_lu(n->unit);

	if (pub->suspended)
		disconnect_lu(n);
	else if (n->suspended || n->contents != pub->contents)
		scsi_attention_raise(n, SCSI_UA_MEDIUM_CHANGED);
	n->suspended = pub->suspended;
	if (!pub->suspended)
		n->contents = pub->contents;
	if (n->watching)
		watch_neighbors(n);
	if (!lu || n->nexus.active)
		return;
	if (n->nexus.in_flight || n->holds)
		n->session->unsettled = true;
	else
		connect_lu(n, lu);
}

void scsi_session_update_lun(struct scsi_session *session, unsigned lun)
{
	struct sdt_unit *unit = session->target->units[lun];
	struct scsi_nexus *n = session->luns[lun];

	if (!n && !unit)
		return;
	if (!n) {
		n = session->luns[lun] = ash_xcalloc(1, sizeof(*n));
		n->session = session;
		n->lun = lun;
	}
	if (n->unit != unit) {
		disconnect_lu(n);
		if (n->present)
			set_present(n, false);
		if (n->tasks || n->holds || n->nexus.in_flight) {
			session->unsettled = true;
			return;
		}
		set_unit(n, unit);
	}
	if (unit)
		follow(n, unit->pub);
}

void scsi_nexus_hold(struct scsi_nexus *nexus)
{
	nexus->holds++;
	nexus->session->holds++;
}

void scsi_nexus_put(struct scsi_nexus *nexus)
{
	nexus->holds--;
	if (!--nexus->session->holds)
		nexus->session->ops->released(nexus->session);
}

/* ---------------------------------------------------------------- sessions */

void scsi_session_update(struct scsi_session *session)
{
	session->unsettled = false;
	for (unsigned lun = 0; lun < session->target->unit_slots; lun++)
		scsi_session_update_lun(session, lun);
}

static void reinstate(const struct scsi_session *session)
{
	ash_list_each_safe(l, &session->target->sessions) {
		struct scsi_session *old = ash_container_of(l, struct scsi_session, link);

		if (strcmp(old->port, session->port) == 0) {
			scsi_session_end(old);
			sdt_conn_close(old->conn);
		}
	}
}

void scsi_session_begin(struct scsi_session *session, struct sdt_conn *conn, uint64_t isid,
			const struct scsi_session_ops *ops)
{
	*session = (struct scsi_session){
		.conn = conn,
		.target = conn->target,
		.ops = ops,
		.luns = ash_xcalloc(conn->target->unit_slots, sizeof(void *)),
		.active = true,
		.random_isid = isid >> 46 == ISID_RANDOM,
	};
	for (size_t i = 0; conn->initiator[i]; i++)
		session->host[i] = (char)tolower((unsigned char)conn->initiator[i]);
	snprintf(session->port, sizeof(session->port), "%s,i,0x%012llx", session->host,
		 (unsigned long long)isid);
	reinstate(session);
	ash_list_push_back(&conn->target->sessions, &session->link);
	scsi_session_update(session);
	session->luns_changed = false;
	session->lun_changes = 0;
}

void scsi_session_end(struct scsi_session *session)
{
	if (!session->active)
		return;
	session->active = false;
	ash_list_remove(&session->link);
	for (unsigned lun = 0; lun < session->target->unit_slots; lun++)
		if (session->luns[lun])
			disconnect_lu(session->luns[lun]);
}

void scsi_session_free(struct scsi_session *session)
{
	for (unsigned lun = 0; session->luns && lun < session->target->unit_slots; lun++) {
		if (session->luns[lun])
			set_unit(session->luns[lun], NULL);
		free(session->luns[lun]);
	}
	free(session->luns);
	session->luns = NULL;
}

/* ---------------------------------------------------------------- addressing */

/* Beyond 255, libiscsi and Linux also send the plain number, which SAM reads as another bus. */
struct scsi_nexus *scsi_session_find(const struct scsi_session *session, uint64_t lun)
{
	unsigned number = (unsigned)(lun >> 48) & ~FLAT_SPACE;
	struct scsi_nexus *n;

	if (lun << 16 || number >= session->target->unit_slots)
		return NULL;
	n = session->luns[number];
	return n && n->unit ? n : NULL;
}

struct scsi_nexus *scsi_session_next(const struct scsi_session *session,
				     const struct scsi_nexus *previous)
{
	for (unsigned lun = previous ? previous->lun + 1 : 0; lun < session->target->unit_slots;
	     lun++)
		if (session->luns[lun] && session->luns[lun]->present)
			return session->luns[lun];
	return NULL;
}

enum scsi_sense scsi_prepare_report_luns(struct scsi_task *task)
{
	task->buffer_bytes = 8 + 8 * task->session->target->unit_slots;
	return SENSE_NONE;
}

void scsi_report_luns(struct scsi_task *task)
{
	enum { ORDINARY, WELL_KNOWN, BOTH };
	uint8_t *at = task->buffer + 8;

	if (task->cdb[2] > BOTH) {
		scsi_end(task, SENSE_INVALID_FIELD_IN_CDB);
		return;
	}
	if (task->cdb[2] != WELL_KNOWN) {
		for (const struct scsi_nexus *n = NULL; (n = scsi_session_next(task->session, n));
		     at += 8)
			be_put(at, 2, n->lun > UINT8_MAX ? FLAT_SPACE | n->lun : n->lun);
		task->session->luns_changed = false;
	}
	be_put(task->buffer, 4, (size_t)(at - task->buffer) - 8);
	scsi_reply(task, (size_t)(at - task->buffer));
}

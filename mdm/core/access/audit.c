// SPDX-License-Identifier: MIT
/* Audit records. A change's record is part of its log entry, so both commit together. */
#include <stdio.h>
#include <string.h>

#include "common/base/hash.h"
#include "mdm/core/access/access.h"
#include "mdm/core/apply/terms.h"
#include "mdm/core/state/gate.h"

#define SOURCE_BURST 30
#define SOURCE_INTERVAL_MS 2000
#define TOTAL_BURST 200
#define TOTAL_INTERVAL_MS 100
#define SUPPRESSED_MS 10000
#define DETAIL_BYTES 640

/* All text in a record is printable ASCII. */
struct record {
	Pb__AuditRecord pb;
	char actor[160], source[MDM_IP_TEXT], via[64], action[ACCESS_ACTION_TEXT],
		detail[DETAIL_BYTES];
};

static void record_init(struct record *r, const struct mdm_principal *by, const char *action,
			const char *detail)
{
	static const char wrapper[] = "admin.";
	char actor[80];

	snprintf(actor, sizeof(actor), "%s%s%s", ash_identity_kind_name(by->kind),
		 *by->name ? ":" : "", by->name);
	if (!strncmp(action, wrapper, strlen(wrapper)))
		action += strlen(wrapper);
	pb__audit_record__init(&r->pb);
	r->pb.actor = access_escape(actor, r->actor, sizeof(r->actor));
	r->pb.source = access_escape(by->source, r->source, sizeof(r->source));
	r->pb.via = access_escape(by->via, r->via, sizeof(r->via));
	r->pb.action = access_escape(action, r->action, sizeof(r->action));
	r->pb.detail = access_escape(detail, r->detail, sizeof(r->detail));
}

/* Appends "; scrub pool=p1 period_s=60" for each part. */
static void describe_parts(const struct mdm_state *st, const Pb__Command *cmd, char *detail,
			   size_t room)
{
	struct mdm_parts parts = mdm_parts_of(cmd->parts);

	MDM_EACH_PART(parts, part) {
		char action[ACCESS_ACTION_TEXT], text[DETAIL_BYTES];
		size_t at = strlen(detail);

		access_describe(st, access_action(part, action), text, sizeof(text));
		if (snprintf(detail + at, room - at, "; %s %s", action, text) >= (int)(room - at))
			memcpy(detail + room - sizeof("..."), "...", sizeof("..."));
	}
}

static void record_message(struct record *r, const struct mdm_state *st,
			   const struct mdm_principal *by, const void *message)
{
	char action[ACCESS_ACTION_TEXT], detail[DETAIL_BYTES];

	access_describe(st, access_action(message, action), detail, sizeof(detail));
	if (((const ProtobufCMessage *)message)->descriptor == &pb__command__descriptor)
		describe_parts(st, message, detail, sizeof(detail));
	record_init(r, by, action, detail);
}

void audit_propose(struct mdm_service *svc, const struct mdm_principal *by, const Pb__Command *cmd,
		   svc_done done, void *arg)
{
	Pb__Command stamped = *cmd;
	struct record r;

	stamped.audit = NULL;
	stamped.receipt = idempotency_receipt(by, cmd);
	if (by->audited && mdm_gate_enabled(svc->st, ASH_GATE_SECURITY)) {
		record_message(&r, svc->st, by, cmd);
		stamped.audit = &r.pb;
	}
	svc_propose(svc, &stamped, done, arg);
	ash_pb_free(stamped.receipt);
}

void audit_into(struct mdm_state *st, const struct mdm_principal *by, const Pb__Request *req)
{
	struct record r;

	record_message(&r, st, by, req);
	if (mdm_gate_enabled(st, ASH_GATE_SECURITY))
		mdm_audit_append(st, &r.pb);
}

static void keep_local(struct mdm_service *svc, struct record *r)
{
	struct svc_access *a = svc->access;
	Pb__AuditRecord **slot = &a->local[a->local_count++ % ACCESS_LOCAL_RECORDS];

	r->pb.unix_ms = svc_unix_ms(svc);
	ash_pb_free(*slot);
	*slot = ash_pb_clone(&r->pb);
	/* A caller chooses these two, and must not be able to forge fields of the log line. */
	for (char *quote; (quote = strchr(r->actor, '"')) || (quote = strchr(r->action, '"'));)
		*quote = '\'';
	svc_trace(svc, ASH_LOG_NOTICE, "event=audit result=%s source=%s actor=\"%s\" action=\"%s\"",
		  r->pb.denied ? "denied" : "ok", r->source, r->actor, r->action);
}

static void propose_note(struct mdm_service *svc, struct record *r, svc_done done, void *arg)
{
	Pb__AccessChange note = PB__ACCESS_CHANGE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_ACCESS;
	cmd.access = &note;
	cmd.audit = &r->pb;
	svc_propose(svc, &cmd, done, arg);
}

bool audit_note(struct mdm_service *svc, const struct mdm_principal *by, const char *action,
		const char *detail, svc_done done, void *arg)
{
	struct record r;

	if (!by->audited || !mdm_gate_enabled(svc->st, ASH_GATE_SECURITY))
		return false;
	record_init(&r, by, action, detail);
	propose_note(svc, &r, done, arg);
	return true;
}

void audit_request(struct mdm_service *svc, const struct mdm_principal *by, const Pb__Request *req)
{
	struct record r;

	record_message(&r, svc->st, by, req);
	if (svc_serves(svc) && !svc->recovery && svc->flying < SVC_PROPOSALS_MAX &&
	    mdm_gate_enabled(svc->st, ASH_GATE_SECURITY))
		propose_note(svc, &r, NULL, NULL);
	else
		keep_local(svc, &r);
}

void audit_report_suppressed(struct mdm_service *svc)
{
	struct svc_access *a = svc->access;
	struct record r;
	char detail[40];

	if (!a->suppressed || svc_now(svc) < a->suppressed_ns + SUPPRESSED_MS * SVC_MS)
		return;
	snprintf(detail, sizeof(detail), "records=%llu", (unsigned long long)a->suppressed);
	record_init(&r, &(struct mdm_principal){.kind = ASH_ID_MDM}, "suppressed", detail);
	keep_local(svc, &r);
	a->suppressed = 0;
}

void audit_local(struct mdm_service *svc, const struct mdm_principal *by, const char *action,
		 bool denied, const char *detail)
{
	/* Neither a retrying node nor failed logins hide a login from the same address. */
	uint64_t key = ash_hash64(by->source, strlen(by->source)) + 2ull * by->kind + denied;
	struct svc_access *a = svc->access;
	uint64_t now = svc_now(svc);
	struct record r;

	audit_report_suppressed(svc);
	if (access_take_token(&a->source_buckets[key % ACCESS_BUCKETS], now, SOURCE_BURST,
			      SOURCE_INTERVAL_MS) ||
	    (denied && access_take_token(&a->record_bucket, now, TOTAL_BURST, TOTAL_INTERVAL_MS))) {
		if (!a->suppressed++)
			a->suppressed_ns = now;
		return;
	}
	record_init(&r, by, action, detail);
	r.pb.denied = denied;
	keep_local(svc, &r);
}

Pb__AuditRecord *audit_next_local(const struct mdm_service *svc, uint64_t *cursor)
{
	const struct svc_access *a = svc->access;

	if (*cursor >= a->local_count)
		return NULL;
	if (a->local_count - *cursor > ACCESS_LOCAL_RECORDS)
		*cursor = a->local_count - ACCESS_LOCAL_RECORDS;
	return a->local[(*cursor)++ % ACCESS_LOCAL_RECORDS];
}

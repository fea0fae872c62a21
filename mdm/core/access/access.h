/* SPDX-License-Identifier: MIT */
/* Authentication, authorization and audit records. Decides, but does not reply. */
#ifndef ASHLAR_MDM_CORE_ACCESS_ACCESS_H
#define ASHLAR_MDM_CORE_ACCESS_ACCESS_H

#include "mdm/core/leader/leader.h"
#include "mdm/core/state/security/access.h"
#include "mdm/core/state/security/security.h"

#define ACCESS_ACTION_TEXT 96
#define ACCESS_LOCAL_RECORDS 1000
#define ACCESS_CALLERS 32
#define ACCESS_BUCKETS 1024
#define ACCESS_REJECTED 256

/* Unreplicated; lasts as long as the service. */
struct svc_access {
	/* audit.c: logins and denials, in a ring */
	Pb__AuditRecord *local[ACCESS_LOCAL_RECORDS];
	uint64_t local_count, suppressed, suppressed_ns;
	uint64_t record_bucket, source_buckets[ACCESS_BUCKETS];
	/* authorize.c */
	struct access_caller {
		char source[MDM_IP_TEXT], program[64];
		uint64_t seen_ns;
	} callers[ACCESS_CALLERS];
	uint64_t sweep_ns;
	/* password.c */
	struct ash_list jobs;
	bool keyed;
	uint8_t key[32];
	uint64_t attempt_buckets[2][ACCESS_BUCKETS]; /* unknown and known names */
	struct access_verified {
		uint64_t user;
		uint8_t digest[ASH_DIGEST_BYTES];
	} verified[MDM_USERS_MAX];
	uint8_t rejected[ACCESS_REJECTED][ASH_DIGEST_BYTES]; /* a ring */
	uint64_t rejections;
	struct svc_directories *directories; /* directory.h */
	/* Set by the shell; indexed like pb.Access.syslog. */
	char syslog_error[MDM_SYSLOG_MAX][80];
};

/*
 * Rate limiter: takes one of @burst tokens, which return one per @interval_ms. *@bucket is the time
 * at which all are back. Return: 0, or the nanoseconds until a token is available.
 */
static inline uint64_t access_take_token(uint64_t *bucket, uint64_t now, unsigned burst,
					 unsigned interval_ms)
{
	uint64_t full = (*bucket > now ? *bucket : now) + interval_ms * SVC_MS;
	uint64_t limit = now + SVC_MS * burst * interval_ms;

	if (full > limit)
		return full - limit;
	*bucket = full;
	return 0;
}

static inline bool access_is_open(const struct mdm_service *svc)
{
	return mdm_security_mode(svc->st) == PB__SECURITY_MODE__SECURITY_OPEN;
}

/* ---------------------------------------------------------------- permissions.c */

enum access_audit {
	ACCESS_UNAUDITED,
	ACCESS_AUDIT_COMMANDS, /* those proposed with svc_call_propose() */
	ACCESS_AUDIT_REQUEST,  /* it proposes none */
};

struct access_permission {
	const char *action;
	unsigned rights;
	enum access_audit audit;
};

/* Names a pb.Request or pb.Command, like "admin.remove.volume". Returns its innermost body. */
const ProtobufCMessage *access_action(const void *message, char ret_action[ACCESS_ACTION_TEXT]);
/* @action: the name of @req. False if it has neither a row nor a command descriptor. */
bool access_permission(const Pb__Request *req, const char *action,
		       struct access_permission *ret_row);
unsigned access_role_rights(unsigned role);
/* The rights needed to grant @role, or to change a user who has it. */
unsigned access_rights_to_grant(unsigned role);

/* ---------------------------------------------------------------- principal.c */

/* @delegation may be NULL. */
void access_identify(struct mdm_session *s, const Pb__Delegation *delegation,
		     struct mdm_principal *ret_principal);
/* Both prove a login: the identity in a certificate, the ticket through a gateway. */
/* May the login or script that received an SDC's keys still act as one? */
bool access_loan_is_valid(struct mdm_service *svc, const Pb__DataLoan *loan);
void access_login_identity(const Pb__User *user, struct ash_identity *identity);
void access_issue_ticket(struct mdm_service *svc, const Pb__User *user, uint64_t expires_unix_s,
			 uint8_t ret_ticket[ASH_TICKET_BYTES]);
/* Such a gateway would show a tenant everything. */
bool access_is_old_gateway(const struct mdm_session *s);
#define ACCESS_OLD_GATEWAY "this gateway is too old for tenants; update it"
/* In constant time. */
bool access_digests_equal(const uint8_t *a, const uint8_t *b);

/* ---------------------------------------------------------------- authorize.c */

/* Sets s->principal and checks @req. Records a denial. */
struct ash_error access_authorize(struct mdm_session *s, const Pb__Request *req);
/* The SDC that the session's certificate or exception names; NULL if there is none. */
const Pb__Sdc *access_own_sdc(const struct mdm_session *s);
/* Adds recent anonymous callers to the blockers. */
void access_security_status(struct mdm_service *svc, Pb__SecurityStatus *status);

/* ---------------------------------------------------------------- audit.c */

/* svc_propose() with the audit record and the receipt that @by calls for, instead of those in @cmd.
 */
void audit_propose(struct mdm_service *svc, const struct mdm_principal *by, const Pb__Command *cmd,
		   svc_done done, void *arg);
/* Proposes a record by itself. False if none is needed; then @done does not run. */
bool audit_note(struct mdm_service *svc, const struct mdm_principal *by, const char *action,
		const char *detail, svc_done done, void *arg);
/* Replicated if this MDM leads, otherwise local. */
void audit_request(struct mdm_service *svc, const struct mdm_principal *by, const Pb__Request *req);
/* Records @req in a state that is not replicated yet. */
void audit_into(struct mdm_state *st, const struct mdm_principal *by, const Pb__Request *req);
/* A rate-limited record that bypasses Raft. */
void audit_local(struct mdm_service *svc, const struct mdm_principal *by, const char *action,
		 bool denied, const char *detail);
/* Records how many records the rate limit has dropped. */
void audit_report_suppressed(struct mdm_service *svc);
/* The first local record from number *@cursor on, which it advances; NULL after the last. */
Pb__AuditRecord *audit_next_local(const struct mdm_service *svc, uint64_t *cursor);

/* ---------------------------------------------------------------- idempotency.c */

/* Sets p->idempotency. @given has a fingerprint of the right length. */
void idempotency_bind(struct mdm_principal *p, const Pb__Idempotency *given);
/* For pb.Command.receipt; NULL if @by has no idempotency key. Free it with ash_pb_free(). */
Pb__Receipt *idempotency_receipt(const struct mdm_principal *by, const Pb__Command *cmd);

/* ---------------------------------------------------------------- describe.c */

/* Writes "name=v1 pool=p1 size=1048576". Omits defaults and bytes fields; ends in "..." if cut. */
void access_describe(const struct mdm_state *st, const ProtobufCMessage *m, char *text,
		     size_t room);
/* Makes @text printable ASCII: backslashes and other bytes become \xNN. Returns @buf. */
char *access_escape(const char *text, char *buf, size_t room);

#define ACCESS_ACTOR_TEXT 100
/* Printable, like "user:alice" or "an operator at 10.0.0.5". Returns @buf. */
char *access_actor(const struct mdm_principal *p, char buf[ACCESS_ACTOR_TEXT]);

/* ---------------------------------------------------------------- password.c */

/* Runs once, possibly at once. @hash is borrowed; it is NULL on failure and on a cache hit. */
typedef void (*password_done)(void *arg, const struct ash_error *err, Pb__PasswordHash *hash);

/* Fails with DENIED for a wrong name or password, and IN_USE when rate-limited. */
void password_verify(struct mdm_service *svc, const char *name, const char *source,
		     ProtobufCBinaryData password, password_done done, void *arg);
void password_hash(struct mdm_service *svc, ProtobufCBinaryData password, password_done done,
		   void *arg);
void password_cancel_all(struct mdm_service *svc);

#endif

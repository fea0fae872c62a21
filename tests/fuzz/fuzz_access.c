// SPDX-License-Identifier: MIT
/*
 * Authorization, logins and audit text in an enforced cluster. The input is a sequence of requests:
 * u8 identity kind, u16 length, packed pb.Request. Bit 7 of the kind defers the password checks.
 */
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/hash.h"
#include "mdm/core/access/access.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/mapcheck.h"
#include "tests/fuzz/pbmutate.h"

#define HEADER 3
#define REQUESTS_MAX 64
#define LOOKUPS_MAX 256 /* four servers for each request */

static struct world {
	struct mdm_state *st;
	struct {
		Pb__Command *cmd;
		void (*done)(void *arg, int result, const struct mdm_result *res);
		void *arg;
	} log[REQUESTS_MAX];
	struct {
		void (*done)(void *arg, const Pb__DirectoryResult *result);
		void *arg;
		uint64_t grant;
		uint8_t choice;
	} lookups[LOOKUPS_MAX];
	size_t asked, answered;
	size_t proposed, applied, unanswered;
	void (*on_derived)(void *arg, const uint8_t *derived);
	void *derive_arg;
	uint8_t derived[ASH_DIGEST_BYTES], random;
} w;

static const ProtobufCMessageDescriptor *split(const uint8_t *header, size_t left,
					       size_t *ret_bytes)
{
	size_t bytes = header[1] | (size_t)header[2] << 8;

	*ret_bytes = bytes < left ? bytes : left;
	return &pb__request__descriptor;
}

static void join(uint8_t *header, size_t bytes)
{
	header[1] = (uint8_t)bytes;
	header[2] = (uint8_t)(bytes >> 8);
}

const struct fuzz_format fuzz_format = {.header = HEADER, .split = split, .join = join};

static uint64_t fixed_clock(struct mdm_port *port)
{
	return 1000;
}

static void random_bytes(struct mdm_port *port, void *buf, size_t bytes)
{
	memset(buf, ++w.random, bytes);
}

/* One byte of strength, so that the fuzzer finds valid tickets. */
static void weak_mac(const void *key, size_t key_bytes, const void *data, size_t bytes,
		     uint8_t ret_mac[ASH_DIGEST_BYTES])
{
	memset(ret_mac, 0, ASH_DIGEST_BYTES);
	*ret_mac = (uint8_t)(ash_hash64(key, key_bytes) + ash_hash64(data, bytes));
}

static void weak_hash(const void *data, size_t bytes, uint8_t ret_digest[ASH_DIGEST_BYTES])
{
	weak_mac("", 0, data, bytes, ret_digest);
}

static void derive(struct mdm_port *port, const uint8_t *password, size_t bytes,
		   const Pb__PasswordHash *params, void (*done)(void *arg, const uint8_t *derived),
		   void *arg)
{
	FUZZ_CHECK(!w.on_derived && bytes <= ASH_PASSWORD_MAX_BYTES);
	weak_mac(params->salt.data, params->salt.len, password, bytes, w.derived);
	w.on_derived = done;
	w.derive_arg = arg;
}

/* The length of the password chooses the directory's answer. */
static void look_up(struct mdm_port *port, const Pb__DirectoryLookup *q,
		    void (*done)(void *arg, const Pb__DirectoryResult *result), void *arg)
{
	FUZZ_CHECK(w.asked < LOOKUPS_MAX && q->password.len && !strpbrk(q->user, "*()\\ "));
	w.lookups[w.asked].done = done;
	w.lookups[w.asked].arg = arg;
	w.lookups[w.asked].grant = q->n_grants ? q->grants[0]->id : 0;
	w.lookups[w.asked++].choice = (uint8_t)q->password.len;
}

static void answer_lookup(size_t i)
{
	Pb__DirectoryStep step = PB__DIRECTORY_STEP__INIT, *steps = &step;
	Pb__DirectoryResult result = PB__DIRECTORY_RESULT__INIT;

	result.steps = &steps;
	result.n_steps = 1;
	result.outcome = w.lookups[i].choice & 3;
	result.authenticated = !(w.lookups[i].choice & 4);
	result.entry_id = (ProtobufCBinaryData){1, &w.lookups[i].choice};
	result.grant_id = w.lookups[i].grant;
	w.lookups[i].done(w.lookups[i].arg, &result);
}

static Pb__Grant *certify(struct mdm_port *port, const struct ash_identity *identity)
{
	return ash_pb_clone(&(Pb__Grant)PB__GRANT__INIT);
}

static void propose(struct mdm_port *port, const uint8_t *cmd, size_t bytes,
		    void (*done)(void *arg, int result, const struct mdm_result *res), void *arg)
{
	FUZZ_CHECK(w.proposed < REQUESTS_MAX);
	w.log[w.proposed].cmd = mdm_pb_unpack(&pb__command__descriptor, cmd, bytes);
	w.log[w.proposed].done = done;
	w.log[w.proposed++].arg = arg;
}

static void check_printable(const char *text)
{
	for (; *text; text++)
		FUZZ_CHECK(*text >= ' ' && *text <= '~');
}

static void reply(struct mdm_port *port, struct mdm_session *s, const Pb__Reply *r)
{
	const Pb__Access *list = r->r_case == PB__REPLY__R_ACCESS ? r->access : NULL;

	w.unanswered--;
	FUZZ_CHECK(r->r_case != PB__REPLY__R_PRINCIPAL || !r->principal->user->password);
	for (size_t i = 0; list && i < list->n_users; i++)
		FUZZ_CHECK(!list->users[i]->password);
	for (size_t i = 0; list && i < list->n_directories; i++)
		FUZZ_CHECK(!list->directories[i]->password.len);
	for (size_t i = 0; list && i < list->n_api_keys; i++)
		FUZZ_CHECK(!list->api_keys[i]->hash.len);
	for (size_t i = 0; list && i < list->n_audit; i++) {
		check_printable(list->audit[i]->actor);
		check_printable(list->audit[i]->source);
		check_printable(list->audit[i]->action);
		check_printable(list->audit[i]->detail);
	}
}

static void settle(void)
{
	while (w.answered < w.asked)
		answer_lookup(w.answered++);
	while (w.on_derived) {
		void (*done)(void *arg, const uint8_t *derived) = w.on_derived;

		w.on_derived = NULL;
		done(w.derive_arg, w.derived);
	}
	for (; w.applied < w.proposed; w.applied++) {
		Pb__Command *cmd = w.log[w.applied].cmd;
		struct mdm_result result;

		FUZZ_CHECK(cmd && mdm_pb_is_known(cmd) && !cmd->access->password.len);
		mdm_apply(w.st, cmd, w.applied + 1, &result);
		w.log[w.applied].done(w.log[w.applied].arg, 0, &result);
		ash_pb_free(cmd);
	}
	FUZZ_CHECK(!w.unanswered);
}

static void handle(struct mdm_session *s, const Pb__Request *req)
{
	char action[ACCESS_ACTION_TEXT], detail[200];
	struct access_permission row;

	access_describe(w.st, access_action(req, action), detail, sizeof(detail));
	w.unanswered++;
	if (!mdm_service_authorize(s->svc, s, req))
		return;
	FUZZ_CHECK(s->identity.kind || mdm_access(w.st)->n_exceptions ||
		   (access_permission(req, action, &row) && row.rights == MDM_ANYBODY));
	if (req->r_case >= PB__REQUEST__R_LOGIN && req->r_case <= PB__REQUEST__R_RECEIPT)
		mdm_service_request(s->svc, s, req);
	else
		w.unanswered--;
}

static void run(struct mdm_session **sessions, const uint8_t *data, size_t size)
{
	for (size_t count = 0, bytes; size >= HEADER && count < REQUESTS_MAX; count++) {
		Pb__Request *req;

		split(data, size - HEADER, &bytes);
		req = pb__request__unpack(NULL, bytes, data + HEADER);
		if (req && fuzz_pb_repacks(&req->base))
			handle(sessions[(data[0] & 0x7f) % ASH_ID_KINDS], req);
		ash_pb_free(req);
		if (!(data[0] & 0x80))
			settle();
		data += HEADER + bytes;
		size -= HEADER + bytes;
	}
	settle();
}

static void keep_session(struct mdm_port *port, struct mdm_session *s)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct ash_timers timers;
	struct mdm_port port = {.timers = &timers,
				.now_ns = fixed_clock,
				.unix_ms = fixed_clock,
				.rand64 = fixed_clock,
				.random_bytes = random_bytes,
				.sha256 = weak_hash,
				.hmac = weak_mac,
				.derive = derive,
				.look_up = look_up,
				.certify = certify,
				.propose = propose,
				.reply = reply,
				.close = keep_session};
	struct mdm_session *sessions[ASH_ID_KINDS];
	Pb__System sys = PB__SYSTEM__INIT;
	struct mdm_service *svc;

	ash_timers_init(&timers);
	w = (struct world){.st = mdm_state_new()};
	sys.features = ASH_GATE_SUPPORTED;
	sys.level = ASH_GATE_SUPPORTED_LEVEL;
	sys.security_mode = PB__SECURITY_MODE__SECURITY_ENFORCED;
	w.st->system = ash_pb_clone(&sys);
	svc = mdm_service_new(&port, w.st, 1, false);
	mdm_service_role(svc, true, NULL);
	for (unsigned kind = 0; kind < ASH_ID_KINDS; kind++) {
		/* As a login, it is that of the first user. */
		struct ash_identity identity = {
			.kind = kind, .name = "a", .uuid = {1}, .expires_unix_s = 9};

		sessions[kind] = mdm_session_new(svc, NULL);
		sessions[kind]->role = SVC_CLI;
		mdm_session_identify(sessions[kind], &identity, true);
	}
	run(sessions, data, size);
	for (unsigned kind = 0; kind < ASH_ID_KINDS; kind++)
		mdm_session_free(sessions[kind]);
	mdm_service_free(svc);
	mdm_state_free(w.st);
	ash_timers_done(&timers);
	return 0;
}

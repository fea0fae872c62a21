// SPDX-License-Identifier: MIT
/* The data-path handshake: the shared client code against the SDS's session layer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/auth_rig.h"

#define OFFER(...) ((struct ash_auth_offer){.generation = {__VA_ARGS__}})
#define KEYS(...) rig_keys_of(RIG_SDC, OFFER(__VA_ARGS__))

static struct auth_rig rig;
static struct rig_caller running; /* a verified client, on path 1 */
static struct rig_caller callers[UNVERIFIED_MAX + 1];
static size_t caller_count;

static struct rig_caller *connect_with(struct ash_auth_keys keys, uint16_t path)
{
	rig_connect(&rig, &callers[caller_count], keys, path);
	return &callers[caller_count++];
}

static enum ash_handshake_result greet(struct ash_auth_keys keys, uint16_t path)
{
	return rig_greet(&rig, &callers[caller_count++], keys, path);
}

static int set_up(void **state)
{
	caller_count = 0;
	rig_init(&rig);
	rig_set_keys(&rig, (struct rig_keys){.offer = OFFER(5)});
	return rig_greet(&rig, &running, KEYS(5), 1) != ASH_HANDSHAKE_OK;
}

static int tear_down(void **state)
{
	rig_done(&rig);
	return 0;
}

static void assert_no_effect(void)
{
	assert_false(running.closed);
	assert_int_equal(((struct sds_session *)running.conn.owner)->sender->path, 1);
	assert_false(rig.s->map_wanted);
	for (size_t i = 0; i < caller_count; i++)
		assert_null(((struct sds_session *)callers[i].conn.owner)->sender);
}

/* The expected prefixes were computed with Python's hmac module. */
static void keys_and_proofs_match_known_values(void **state)
{
	struct ash_auth_keys keys = rig_keys_of(RIG_SDC, (struct ash_auth_offer){{5}, 7});
	uint8_t request[sizeof(struct ash_wire_auth_hello)] = {1};
	uint8_t reply[sizeof(request)] = {2};
	struct ash_auth_proofs proofs;

	assert_memory_equal(keys.key[0], "\x91\x33\x40\xe2\xc8\x1e\xfd\xd0", 8);
	assert_true(ash_auth_prove(keys.key[0], request, reply, &proofs));
	assert_memory_equal(proofs.sender, "\x58\xe3\xc0\xfa\x28\xdf\x18\x03", 8);
	assert_memory_equal(proofs.server, "\xde\x43\x6d\x52\xa8\x25\xdc\xc4", 8);
}

static void wrong_or_missing_keys_are_refused(void **state)
{
	assert_int_equal(greet(KEYS(0), 9), ASH_HANDSHAKE_REFUSED);
	assert_int_equal(greet(KEYS(4), 9), ASH_HANDSHAKE_REFUSED);
	assert_int_equal(greet(rig_keys_of(RIG_SDC + 1, OFFER(5)), 9), ASH_HANDSHAKE_REFUSED);
	assert_no_effect();
	assert_int_equal(greet(KEYS(5), 2), ASH_HANDSHAKE_OK);
	assert_true(running.closed);
}

static void replayed_requests_are_refused(void **state)
{
	struct rig_caller *caller = connect_with(KEYS(5), 1);

	caller->handshake.request = running.handshake.request;
	assert_int_equal(rig_step(caller), ASH_HANDSHAKE_CONTINUE);
	caller->handshake.proofs = running.handshake.proofs;
	assert_int_equal(rig_step(caller), ASH_HANDSHAKE_REFUSED);
	rig_step(caller); /* no second guess */
	assert_true(caller->closed);
	assert_no_effect();
}

static void proof_covers_every_byte_of_hello(void **state)
{
	for (size_t i = 0; i < sizeof(struct ash_wire_auth_hello); i++) {
		struct rig_caller *caller = connect_with(KEYS(5), 2);
		struct ash_wire_auth_hello altered = caller->handshake.request;

		((uint8_t *)&altered)[i] ^= 2;
		rig_send(caller, (struct ash_hdr){.op = ASH_OP_HELLO, .length = sizeof(altered)},
			 &altered);
		if (ash_handshake_check(&caller->handshake, &caller->reply, caller->payload,
					caller->reply.length) == ASH_HANDSHAKE_CONTINUE)
			assert_int_equal(rig_step(caller), ASH_HANDSHAKE_REFUSED);
	}
	assert_no_effect();
}

static void requests_before_the_proof_are_refused(void **state)
{
	struct rig_caller *caller = connect_with(KEYS(5), 2);

	assert_int_equal(rig_step(caller), ASH_HANDSHAKE_CONTINUE);
	rig_send(caller, (struct ash_hdr){.op = ASH_OP_FLUSH, .path = 9}, NULL);
	assert_int_equal(caller->reply.status, ASH_ST_REFUSED);
	assert_no_effect();
}

static void client_verifies_the_server(void **state)
{
	struct rig_caller *caller = connect_with(KEYS(5), 2);
	const uint8_t *replayed_and_reflected[] = {running.payload,
						   caller->handshake.proofs.sender};
	struct ash_auth_keys strict = KEYS(5);

	assert_int_equal(rig_step(caller), ASH_HANDSHAKE_CONTINUE);
	for (int i = 0; i < 2; i++)
		assert_int_equal(ash_handshake_check(&caller->handshake, &running.reply,
						     replayed_and_reflected[i],
						     ASH_AUTH_PROOF_BYTES),
				 ASH_HANDSHAKE_UNVERIFIED);
	rig_set_keys(&rig, (struct rig_keys){.permissive = true});
	strict.required = true;
	assert_int_equal(greet(strict, 3), ASH_HANDSHAKE_UNVERIFIED);
	assert_int_equal(greet(KEYS(5), 4), ASH_HANDSHAKE_OK);
}

static void revocation_outlasts_enrolment(void **state)
{
	struct rig_caller *halfway = connect_with(KEYS(5), 2);
	struct ash_auth_offer renewed = {{5}, 7};
	struct ash_auth_keys forged = KEYS(5);

	assert_int_equal(rig_step(halfway), ASH_HANDSHAKE_CONTINUE);
	rig_set_keys(&rig, (struct rig_keys){renewed, .permissive = true, .revoked = true});
	assert_true(running.closed && halfway->closed);
	assert_int_equal(greet(KEYS(5), 3), ASH_HANDSHAKE_REFUSED);
	assert_int_equal(greet(KEYS(0), 3), ASH_HANDSHAKE_REFUSED);
	rig_set_keys(&rig, (struct rig_keys){.offer = renewed});
	assert_int_equal(greet(KEYS(5), 3), ASH_HANDSHAKE_REFUSED);
	forged.offer = renewed;
	assert_int_equal(greet(forged, 3), ASH_HANDSHAKE_REFUSED);
	assert_int_equal(greet(rig_keys_of(RIG_SDC, renewed), 3), ASH_HANDSHAKE_OK);
}

static void rotation_reports_and_then_closes_stragglers(void **state)
{
	struct ash_auth_keys next = KEYS(6, 5);

	rig_set_keys(&rig, (struct rig_keys){.offer = OFFER(6, 5)});
	assert_false(running.closed);
	assert_int_equal(auth_report(rig.s)->n_outdated, 1);
	assert_true(ash_handshake_outdated(&running.handshake, &next));
	rig_set_keys(&rig, (struct rig_keys){.offer = OFFER(6)});
	assert_true(running.closed);
	assert_int_equal(greet(KEYS(5), 2), ASH_HANDSHAKE_REFUSED);
}

static void client_may_get_the_new_key_first(void **state)
{
	struct ash_auth_keys last = KEYS(6);

	assert_int_equal(greet(KEYS(6, 5), 2), ASH_HANDSHAKE_OK);
	rig_set_keys(&rig, (struct rig_keys){.offer = OFFER(6, 5)});
	assert_true(callers[0].closed);
	assert_int_equal(greet(KEYS(6, 5), 3), ASH_HANDSHAKE_OK);
	assert_int_equal(auth_report(rig.s)->n_outdated, 0);
	rig_set_keys(&rig, (struct rig_keys){.offer = OFFER(6)});
	assert_false(callers[1].closed || ash_handshake_outdated(&callers[1].handshake, &last));
}

static void enforcement_closes_anonymous_sessions_unless_exempt(void **state)
{
	rig_set_keys(&rig, (struct rig_keys){OFFER(5), .permissive = true});
	assert_int_equal(greet(KEYS(0), 2), ASH_HANDSHAKE_OK);
	assert_int_equal(auth_report(rig.s)->n_anonymous, 1);
	rig_set_keys(&rig, (struct rig_keys){OFFER(5), .exempt = true});
	assert_false(callers[0].closed);
	assert_int_equal(auth_report(rig.s)->n_anonymous, 0);
	rig_set_keys(&rig, (struct rig_keys){.offer = OFFER(5)});
	assert_true(callers[0].closed);
}

static void keys_from_a_lagging_mdm_are_ignored(void **state)
{
	rig_set_keys(&rig, (struct rig_keys){.offer = OFFER(5)});
	rig.version = 0;
	rig_set_keys(&rig, (struct rig_keys){.permissive = true});
	assert_int_equal(greet(KEYS(0), 2), ASH_HANDSHAKE_REFUSED);
	assert_no_effect();
}

static void unverified_connections_are_bounded(void **state)
{
	for (unsigned i = 0; i <= UNVERIFIED_MAX; i++)
		rig_step(connect_with(KEYS(5), 2));
	assert_true(callers[0].closed);
	assert_false(callers[1].closed);
	session_tick(rig.s, STRANGER_MS * MS);
	assert_true(callers[1].closed && callers[UNVERIFIED_MAX].closed);
	assert_int_equal(ash_bufs_in_use(rig.port.bufs), 0);
	assert_no_effect();
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(keys_and_proofs_match_known_values),
		TEST(wrong_or_missing_keys_are_refused),
		TEST(replayed_requests_are_refused),
		TEST(proof_covers_every_byte_of_hello),
		TEST(requests_before_the_proof_are_refused),
		TEST(client_verifies_the_server),
		TEST(revocation_outlasts_enrolment),
		TEST(rotation_reports_and_then_closes_stragglers),
		TEST(client_may_get_the_new_key_first),
		TEST(enforcement_closes_anonymous_sessions_unless_exempt),
		TEST(keys_from_a_lagging_mdm_are_ignored),
		TEST(unverified_connections_are_bounded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

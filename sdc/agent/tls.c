// SPDX-License-Identifier: MIT
/*
 * Writeback may wait for a handshake while the host has no free memory. So the thread shares no
 * lock with the rest of the agent, works in memory that it has touched in advance, and does not
 * log: the module reports its failures.
 */
#include "sdc/agent/tls.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/tls/data_session.h"
#include "common/tls/data_support.h"
#include "proto/uapi/ashlar_ctl.h"

#define STACK_RESERVE_BYTES (128u << 10)
#define SLOT_RESERVE_BYTES (64u << 10) /* below the size for which malloc() maps pages */

static struct {
	int ctl;
	struct ash_data_session slot[ASH_CTL_TLS_SLOTS];
	struct ash_ctl_tls in, out;
	uint32_t in_at;
	void *heap_top;
} tls;

/* ------------------------------------------------------------ callbacks of GnuTLS */

static ssize_t pull(gnutls_transport_ptr_t session, void *to, size_t bytes)
{
	bytes = MIN(bytes, tls.in.bytes - tls.in_at);
	if (!bytes) {
		gnutls_transport_set_errno(session, EAGAIN);
		return -1;
	}
	memcpy(to, tls.in.data + tls.in_at, bytes);
	tls.in_at += (uint32_t)bytes;
	return (ssize_t)bytes;
}

static ssize_t push(gnutls_transport_ptr_t session, const void *from, size_t bytes)
{
	if (bytes > sizeof(tls.out.data) - tls.out.bytes) {
		gnutls_transport_set_errno(session, ENOBUFS);
		return -1;
	}
	memcpy(tls.out.data + tls.out.bytes, from, bytes);
	tls.out.bytes += (uint32_t)bytes;
	return (ssize_t)bytes;
}

/* ------------------------------------------------------------ one step */

/* Return: 0 or an error of GnuTLS, as in the following functions. */
static int begin_session(struct ash_data_session *slot)
{
	int err;

	memcpy(slot->key, tls.in.psk, sizeof(slot->key));
	err = ash_data_session_open(slot);
	if (err)
		return err;
	gnutls_transport_set_ptr(slot->session, slot->session);
	gnutls_transport_set_pull_function(slot->session, pull);
	gnutls_transport_set_push_function(slot->session, push);
	return 0;
}

static int export_traffic(gnutls_session_t session, bool receive, struct ash_ctl_tls_traffic *to)
{
	gnutls_datum_t iv, key;
	int err = gnutls_record_get_state(session, receive, NULL, &iv, &key, to->sequence);

	if (err)
		return err;
	if (iv.size != sizeof(to->iv) || key.size != sizeof(to->key))
		return GNUTLS_E_UNKNOWN_CIPHER_TYPE;
	memcpy(to->iv, iv.data, iv.size);
	memcpy(to->key, key.data, key.size);
	return 0;
}

static int export_keys(gnutls_session_t session)
{
	int err;

	if (gnutls_protocol_get_version(session) != GNUTLS_TLS1_3 ||
	    gnutls_cipher_get(session) != GNUTLS_CIPHER_AES_128_GCM)
		return GNUTLS_E_UNWANTED_ALGORITHM;
	/* kTLS would never see these bytes. */
	if (tls.in_at != tls.in.bytes || gnutls_record_check_pending(session))
		return GNUTLS_E_UNEXPECTED_PACKET;
	err = export_traffic(session, false, &tls.out.send);
	return err ? err : export_traffic(session, true, &tls.out.receive);
}

static int advance(struct ash_data_session *slot)
{
	int err = tls.in.step == ASH_CTL_TLS_BEGIN ? begin_session(slot) : 0;
	uint32_t before;

	if (err || !slot->session)
		return err ? err : GNUTLS_E_INVALID_SESSION;
	/* GnuTLS may pause after a record that it ignores. */
	do {
		before = tls.in_at;
		err = ash_data_session_handshake(slot);
	} while (err == GNUTLS_E_AGAIN && tls.in_at > before && tls.in_at < tls.in.bytes);
	return err ? err : export_keys(slot->session);
}

/* Answers tls.in in tls.out. */
static void answer(struct ash_data_session *slot)
{
	int err;

	tls.in_at = 0;
	tls.out = (struct ash_ctl_tls){.id = tls.in.id, .slot = tls.in.slot};
	err = advance(slot);
	if (err == GNUTLS_E_AGAIN) {
		tls.out.step = ASH_CTL_TLS_CONTINUE;
		return;
	}
	tls.out.step = err ? ASH_CTL_TLS_FAILED : ASH_CTL_TLS_DONE;
	if (err) {
		const char *why = gnutls_strerror(err);

		tls.out.bytes = (uint32_t)strnlen(why, sizeof(tls.out.data));
		memcpy(tls.out.data, why, tls.out.bytes);
	}
	ash_data_session_close(slot);
}

/* ------------------------------------------------------------ the thread */

/* Locked memory stays once it is touched. The last block keeps the heap from shrinking. */
static void __attribute__((noinline)) reserve_memory(void)
{
	char stack[STACK_RESERVE_BYTES];
	void *block[ASH_CTL_TLS_SLOTS];

	explicit_bzero(stack, sizeof(stack));
	for (unsigned i = 0; i < ASH_CTL_TLS_SLOTS; i++) {
		block[i] = ash_xcalloc(1, SLOT_RESERVE_BYTES);
		explicit_bzero(block[i], SLOT_RESERVE_BYTES);
	}
	tls.heap_top = ash_xcalloc(1, SLOT_RESERVE_BYTES);
	for (unsigned i = 0; i < ASH_CTL_TLS_SLOTS; i++)
		free(block[i]);
}

static void *serve(void *arg)
{
	reserve_memory();
	for (;;) {
		if (ioctl(tls.ctl, ASH_CTL_TLS_NEXT, &tls.in)) {
			if (errno == EINTR)
				continue;
			abort(); /* a new agent is better than one that never answers */
		}
		if (tls.in.step != ASH_CTL_TLS_INPUT)
			ash_data_session_close(&tls.slot[tls.in.slot]);
		if (tls.in.step != ASH_CTL_TLS_CANCEL) {
			answer(&tls.slot[tls.in.slot]);
			if (ioctl(tls.ctl, ASH_CTL_TLS_ANSWER, &tls.out) && errno != ENOENT)
				abort();
		}
		explicit_bzero(&tls.in, sizeof(tls.in));
		explicit_bzero(&tls.out, sizeof(tls.out));
	}
	return NULL;
}

static bool start_thread(void)
{
	sigset_t all, before;
	pthread_t thread;
	int err;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	err = pthread_create(&thread, NULL, serve, NULL);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!err)
		pthread_setname_np(thread, "ashlar-tls");
	return !err;
}

enum tls_support tls_start(int ctl)
{
	tls.ctl = ctl;
	if (ioctl(ctl, ASH_CTL_TLS_START))
		return errno == ENOTTY ? TLS_OLD_MODULE : TLS_NO_KTLS;
	return ash_data_tls_supported() && start_thread() ? TLS_READY : TLS_NO_HANDSHAKES;
}

const char *tls_obstacle_text(enum tls_support support)
{
	switch (support) {
	case TLS_OLD_MODULE:
		return "the loaded module is too old to encrypt; reload ashlar_sdc";
	case TLS_NO_KTLS:
		return "the kernel lacks TLS support; it needs CONFIG_TLS, and the modules tls and gcm "
		       "must be allowed to load; then restart ashlar-sdc";
	case TLS_NO_HANDSHAKES:
		return "GnuTLS cannot complete a TLS 1.3 handshake with a pre-shared key; check the "
		       "host's crypto policy and restart ashlar-sdc";
	default:
		return NULL;
	}
}

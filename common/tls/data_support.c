// SPDX-License-Identifier: MIT
#include "common/tls/data_support.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "common/tls/data_session.h"

#define INPUT_BYTES 4096
#define ROUNDS_MAX 8

struct end {
	struct ash_data_session data;
	struct end *other;
	int result;
	size_t input_at, input_end;
	uint8_t input[INPUT_BYTES];
};

static bool supported;

static ssize_t pull(gnutls_transport_ptr_t arg, void *to, size_t room)
{
	struct end *end = arg;
	size_t bytes = MIN(room, end->input_end - end->input_at);

	if (!bytes) {
		gnutls_transport_set_errno(end->data.session, EAGAIN);
		return -1;
	}
	memcpy(to, end->input + end->input_at, bytes);
	end->input_at += bytes;
	return (ssize_t)bytes;
}

static ssize_t push(gnutls_transport_ptr_t arg, const void *from, size_t bytes)
{
	struct end *end = arg, *to = end->other;

	if (bytes > sizeof(to->input) - to->input_end) {
		gnutls_transport_set_errno(end->data.session, ENOBUFS);
		return -1;
	}
	memcpy(to->input + to->input_end, from, bytes);
	to->input_end += bytes;
	return (ssize_t)bytes;
}

/* Return: 0 or a GnuTLS error. */
static int shake_hands(struct end ends[2])
{
	for (struct end *end = ends; end < ends + 2; end++) {
		int err = ash_data_session_open(&end->data);

		if (err)
			return err;
		gnutls_transport_set_ptr(end->data.session, end);
		gnutls_transport_set_pull_function(end->data.session, pull);
		gnutls_transport_set_push_function(end->data.session, push);
		end->result = GNUTLS_E_AGAIN;
	}
	for (unsigned i = 0; i < 2 * ROUNDS_MAX; i++) {
		struct end *end = &ends[i % 2];

		if (end->result)
			end->result = ash_data_session_handshake(&end->data);
		if (end->result && end->result != GNUTLS_E_AGAIN)
			return end->result;
	}
	return ends[0].result ? ends[0].result : ends[1].result;
}

static void find_out(void)
{
	struct end ends[2] = {{.other = &ends[1]}, {.other = &ends[0], .data.accepting = true}};
	int err = shake_hands(ends);

	ash_data_session_close(&ends[0].data);
	ash_data_session_close(&ends[1].data);
	supported = !err;
	if (err)
		ash_log(ASH_LOG_WARN,
			"event=cannot_encrypt why=\"%s\" note=\"allow TLS 1.3 with "
			"AES-128-GCM and ECDHE-PSK in this host's GnuTLS policy, and restart\"",
			gnutls_strerror(err));
}

bool ash_data_tls_supported(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, find_out);
	return supported;
}

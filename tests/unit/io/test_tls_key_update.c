// SPDX-License-Identifier: MIT
/* A peer requests a key update while the server's socket is full: NBD, and control connections. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>
#include <gnutls/gnutls.h>

#include "common/tls/tls.h"
#include "sdc/nbd/tls.h"

#define STREAM_WORDS (1u << 18)
#define TURNS_MAX 10000
#define KEY "000102030405060708090a0b0c0d0e0f"

/* All return -EAGAIN if they would block. */
struct server {
	int (*handshake)(void *tls);
	ssize_t (*send)(void *tls, void *data, size_t bytes);
	ssize_t (*recv)(void *tls, void *data, size_t room);
	void *tls;
};

static uint32_t stream[STREAM_WORDS], received[STREAM_WORDS];
static gnutls_session_t client;
static int fds[2];

static void send_until_full(const struct server *s, size_t *sent)
{
	while (*sent < sizeof(stream)) {
		ssize_t n = s->send(s->tls, (uint8_t *)stream + *sent, sizeof(stream) - *sent);

		if (n == -EAGAIN)
			return;
		assert_true(n > 0);
		*sent += (size_t)n;
	}
}

static void request_update(const struct server *s)
{
	char byte;

	assert_int_equal(gnutls_session_key_update(client, GNUTLS_KU_PEER), 0);
	assert_int_equal(gnutls_record_send(client, "x", 1), 1);
	for (unsigned turn = 0; s->recv(s->tls, &byte, 1) != 1; turn++)
		assert_true(turn < TURNS_MAX);
}

static void check_stream(const struct server *s)
{
	int at_client = GNUTLS_E_AGAIN, at_server = -EAGAIN;
	size_t sent = 0, got = 0;

	for (unsigned turn = 0; at_client || at_server; turn++) {
		assert_true(turn < TURNS_MAX);
		at_client = at_client ? gnutls_handshake(client) : 0;
		at_server = at_server ? s->handshake(s->tls) : 0;
	}
	send_until_full(s, &sent);
	assert_in_range(sent, 1, sizeof(stream) / 2);
	request_update(s);
	for (unsigned turn = 0; got < sizeof(stream); turn++) {
		ssize_t n;

		assert_true(turn < TURNS_MAX);
		send_until_full(s, &sent);
		n = gnutls_record_recv(client, (uint8_t *)received + got, sizeof(stream) - got);
		assert_true(n > 0 || n == GNUTLS_E_AGAIN);
		got += n > 0 ? (size_t)n : 0;
	}
	assert_true(!memcmp(received, stream, sizeof(stream)));
}

static int set_up(void **state)
{
	int room = 50000;

	for (uint32_t i = 0; i < STREAM_WORDS; i++)
		stream[i] = i;
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) ||
	    setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &room, sizeof(room)) ||
	    gnutls_init(&client, GNUTLS_CLIENT | GNUTLS_NONBLOCK))
		return -1;
	gnutls_transport_set_int(client, fds[1]);
	return gnutls_priority_set_direct(client, "NORMAL:-VERS-ALL:+VERS-TLS1.3:+ECDHE-PSK", NULL);
}

static int tear_down(void **state)
{
	gnutls_deinit(client);
	return close(fds[0]) | close(fds[1]);
}

/* ---------------------------------------------------------------- control connections */

static int control_handshake(void *tls)
{
	return ash_tls_handshake(tls);
}

static ssize_t control_send(void *tls, void *data, size_t bytes)
{
	return ash_tls_send(tls, data, bytes);
}

static ssize_t control_recv(void *tls, void *data, size_t room)
{
	return ash_tls_recv(tls, data, room);
}

static void a_control_connection_sends_each_byte_once(void **state)
{
	struct ash_credentials *own = ash_credentials_generate();
	struct server s = {control_handshake, control_send, control_recv,
			   ash_tls_new(fds[0], true, own)};
	gnutls_certificate_credentials_t none;

	assert_int_equal(gnutls_certificate_allocate_credentials(&none), 0);
	assert_int_equal(gnutls_credentials_set(client, GNUTLS_CRD_CERTIFICATE, none), 0);
	check_stream(&s);
	ash_tls_free(s.tls);
	ash_credentials_free(own);
	gnutls_credentials_clear(client);
	gnutls_certificate_free_credentials(none);
}

/* ---------------------------------------------------------------- NBD */

static int export_handshake(void *tls)
{
	const char *why;

	return nbd_tls_handshake(tls, &why) == NBD_TLS_DONE ? 0 : -EAGAIN;
}

static ssize_t export_send(void *tls, void *data, size_t bytes)
{
	ssize_t n = nbd_tls_writev(tls, &(struct iovec){data, bytes}, 1);

	return n < 0 ? -errno : n;
}

static ssize_t export_recv(void *tls, void *data, size_t room)
{
	ssize_t n = nbd_tls_readv(tls, &(struct iovec){data, room}, 1);

	return n < 0 ? -errno : n;
}

static void an_nbd_connection_continues(void **state)
{
	static const char line[] = "user:" KEY "\n";
	const gnutls_datum_t key = {(uint8_t *)KEY, sizeof(KEY) - 1};
	struct server s = {export_handshake, export_send, export_recv, NULL};
	char path[] = "/tmp/ashlar-psk-XXXXXX";
	gnutls_psk_client_credentials_t psk;
	struct nbd_tls_config *config;
	int fd = mkstemp(path);

	assert_int_equal(write(fd, line, strlen(line)), strlen(line));
	close(fd);
	assert_int_equal(nbd_tls_config_load(NULL, path, &config).code, 0);
	assert_int_equal(gnutls_psk_allocate_client_credentials(&psk), 0);
	assert_int_equal(gnutls_psk_set_client_credentials(psk, "user", &key, GNUTLS_PSK_KEY_HEX),
			 0);
	assert_int_equal(gnutls_credentials_set(client, GNUTLS_CRD_PSK, psk), 0);
	s.tls = nbd_tls_new(config, fds[0]);
	check_stream(&s);
	nbd_tls_free(s.tls);
	nbd_tls_config_free(config);
	gnutls_credentials_clear(client);
	gnutls_psk_free_client_credentials(psk);
	unlink(path);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_control_connection_sends_each_byte_once, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(an_nbd_connection_continues, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

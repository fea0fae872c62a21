// SPDX-License-Identifier: MIT
/* Argon2id on a thread, so that logins delay neither Raft nor heartbeats. */
#include <argon2.h>
#include <gnutls/crypto.h>
#include <pthread.h>
#include <signal.h>

#include "common/base/clean.h"
#include "common/base/role.h"
#include "mdm/shell/access.h"

struct shell_passwords {
	struct mdm_shell *sh;
	ev_async finished;
	pthread_t thread;
	bool running;
	unsigned life; /* of the service that asked */
	void (*done)(void *arg, const uint8_t *derived);
	void *arg;
	/* The thread's, while it runs. */
	Pb__PasswordHash *params;
	uint8_t password[ASH_PASSWORD_MAX_BYTES], derived[ASH_DIGEST_BYTES];
	size_t password_bytes;
	bool ok;
};

static void hmac(const void *key, size_t key_bytes, const void *data, size_t bytes,
		 uint8_t ret_mac[ASH_DIGEST_BYTES])
{
	if (gnutls_hmac_fast(GNUTLS_MAC_SHA256, key, key_bytes, data, bytes, ret_mac))
		abort();
}

static void *work(void *arg)
{
	struct shell_passwords *w = arg;

	w->ok = argon2id_hash_raw(w->params->passes, w->params->memory_kib, 1, w->password,
				  w->password_bytes, w->params->salt.data, w->params->salt.len,
				  w->derived, sizeof(w->derived)) == ARGON2_OK;
	ev_async_send(w->sh->loop, &w->finished);
	return NULL;
}

static void reap(struct shell_passwords *w)
{
	if (w->running)
		pthread_join(w->thread, NULL);
	w->running = false;
	ev_async_stop(w->sh->loop, &w->finished);
	explicit_bzero(w->password, sizeof(w->password));
	ash_pb_free(w->params);
	w->params = NULL;
}

static void on_finished(struct ev_loop *loop, ev_async *watcher, int revents)
{
	struct shell_passwords *w = ash_container_of(watcher, struct shell_passwords, finished);
	uint8_t derived[ASH_DIGEST_BYTES];

	reap(w);
	memcpy(derived, w->derived, sizeof(derived));
	if (w->sh->svc && w->life == w->sh->life)
		w->done(w->arg, w->ok ? derived : NULL);
}

static void derive(struct mdm_port *port, const uint8_t *password, size_t bytes,
		   const Pb__PasswordHash *params, void (*done)(void *arg, const uint8_t *derived),
		   void *arg)
{
	struct mdm_shell *sh = port->shell;
	struct shell_passwords *w = sh->passwords;
	sigset_t all, before;

	reap(w); /* a previous service may have left one running */
	w->life = sh->life;
	w->done = done;
	w->arg = arg;
	w->params = ash_pb_clone(params);
	memcpy(w->password, password, bytes);
	w->password_bytes = bytes;
	w->ok = false;
	ev_async_start(sh->loop, &w->finished);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	w->running = !pthread_create(&w->thread, NULL, work, w);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!w->running)
		ev_async_send(sh->loop, &w->finished);
}

void shell_passwords_start(struct mdm_shell *sh)
{
	sh->passwords = ash_xcalloc(1, sizeof(*sh->passwords));
	sh->passwords->sh = sh;
	ev_async_init(&sh->passwords->finished, on_finished);
	sh->port.hmac = hmac;
	sh->port.derive = derive;
}

void shell_passwords_stop(struct mdm_shell *sh)
{
	reap(sh->passwords);
	free(sh->passwords);
}

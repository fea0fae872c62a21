// SPDX-License-Identifier: MIT
/*
 * Where the MDMs are. Members of the cluster come and go while a server or client runs, and all
 * that it was started with may have been replaced by the time it starts again. So it learns from
 * the map, and keeps what it learned in its state directory: the file "mdms" has the addresses that
 * the program was started with, and below them those that the map named last.
 */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/state_file.h"
#include "common/mgmt/mgmt_int.h"

#define FILE_BYTES 8192
#define STACK_BYTES (128u << 10)
#define RETRY_S 3

/* ------------------------------------------------------------ from the map */

static void forget_member(struct ash_mgmt *m, uint64_t id)
{
	ash_list_each(it, &m->addrs) {
		struct mgmt_addr *a = ash_container_of(it, struct mgmt_addr, link);

		if (!id || a->member == id)
			a->member = 0;
	}
}

static void learn_address(struct ash_mgmt *m, uint64_t id, const char *address)
{
	struct ash_endpoint ep;
	struct ash_error err;
	struct mgmt_addr *a;

	if (ash_endpoint_parse_numeric(address, MGMT_PORT, &ep, &err))
		return; /* no name server may be asked from the loop */
	a = mgmt_addr_add(m, address, &ep);
	if (a)
		a->member = id;
}

static void learn(struct ash_mgmt *m, const Pb__MdmMember *member)
{
	forget_member(m, member->id);
	learn_address(m, member->id, member->client_address);
	for (size_t i = 0; i < member->n_extra_client_addresses; i++)
		learn_address(m, member->id, member->extra_client_addresses[i]);
}

void mgmt_members_learn(struct ash_mgmt *m, const Pb__Map *map)
{
	static const uint8_t none[16];

	if (map->system && map->system->uuid.len == 16 && !memcmp(m->system, none, 16))
		memcpy(m->system, map->system->uuid.data, 16);
	if (map->system)
		m->trust_epoch = map->system->trust_epoch;
	if (!map->base_version && map->n_mdms)
		forget_member(m, 0);
	for (size_t i = 0; i < map->n_removed; i++)
		if (map->removed[i]->kind == PB__KIND__KIND_MDM)
			forget_member(m, map->removed[i]->id);
	for (size_t i = 0; i < map->n_mdms; i++)
		learn(m, map->mdms[i]);
}

/* ------------------------------------------------------------ from life to life */

/**
 * struct mgmt_memory - belongs to the client and to the thread that writes for it.
 * @text: what the file has, or will have when @busy ends, unless that @failed.
 */
struct mgmt_memory {
	atomic_int users;
	atomic_bool busy, failed;
	ev_tstamp again_at;
	char *given, *dir;
	char text[FILE_BYTES];
};

static void leave(struct mgmt_memory *k)
{
	if (atomic_fetch_sub(&k->users, 1) > 1)
		return;
	free(k->given);
	free(k->dir);
	free(k);
}

/* Clients of several volumes share a directory, and so do those of root and of others: no file in
 * it is kept open or written again by somebody else. */
static void *write_aside(void *arg)
{
	struct mgmt_memory *k = arg;
	const struct ash_state_dir dir = {.path = k->dir, .flag = "--state-dir"};

	if (!access(k->dir, W_OK | X_OK)) {
		struct ash_error err = ash_state_write(&dir, "mdms", k->text);

		atomic_store(&k->failed, ash_failed(&err));
	}
	atomic_store(&k->busy, false);
	leave(k);
	return NULL;
}

/* With a small stack: programs that lock their memory have to find all of it at once. */
bool mgmt_thread_start(void *(*run)(void *arg), void *arg, size_t stack_bytes)
{
	pthread_attr_t small;
	sigset_t all, old;
	pthread_t thread;
	bool started;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &old);
	pthread_attr_init(&small);
	pthread_attr_setstacksize(&small, stack_bytes);
	pthread_attr_setdetachstate(&small, PTHREAD_CREATE_DETACHED);
	started = !pthread_create(&thread, &small, run, arg);
	pthread_attr_destroy(&small);
	pthread_sigmask(SIG_SETMASK, &old, NULL);
	return started;
}

static void start_writing(struct mgmt_memory *k)
{
	atomic_store(&k->busy, true);
	atomic_fetch_add(&k->users, 1);
	if (!mgmt_thread_start(write_aside, k, STACK_BYTES)) {
		atomic_store(&k->busy, false);
		leave(k);
	}
}

void mgmt_memory_turn(struct ash_mgmt *m)
{
	struct mgmt_memory *k = m->memory;
	char text[FILE_BYTES];
	unsigned members = 0;
	size_t n;

	if (!k || atomic_load(&k->busy))
		return;
	if (atomic_exchange(&k->failed, false)) {
		k->text[0] = '\0';
		k->again_at = mgmt_now() + RETRY_S;
	}
	if (mgmt_now() < k->again_at)
		return;
	n = (size_t)snprintf(text, sizeof(text), "%s\n", k->given);
	ash_list_each(it, &m->addrs) {
		const struct mgmt_addr *a = ash_container_of(it, struct mgmt_addr, link);

		if (!a->member || n >= sizeof(text))
			continue;
		members++;
		n += (size_t)snprintf(text + n, sizeof(text) - n, "%s\n", a->text);
	}
	if (!members || n >= sizeof(text) || !strcmp(text, k->text))
		return;
	memcpy(k->text, text, n + 1);
	start_writing(k);
}

void mgmt_memory_open(struct ash_mgmt *m, const struct ash_mgmt_opts *opts, const char *given)
{
	const struct ash_state_dir dir = {.path = opts->state_dir, .flag = "--state-dir"};
	struct mgmt_memory *k = ash_xcalloc(1, sizeof(*k));
	struct ash_error err = ash_state_read(&dir, "mdms", k->text, sizeof(k->text));
	ash_auto_free char *copy = ash_xstrdup(k->text);
	char *save = NULL, *line = strtok_r(copy, "\n", &save);
	struct ash_endpoint ep;

	m->memory = k;
	k->given = ash_xstrdup(given);
	k->dir = ash_xstrdup(opts->state_dir);
	atomic_store(&k->users, 1);
	/* Started with another list, it may be meant for another system. */
	if (ash_failed(&err) || !line || strcmp(line, given))
		return;
	while ((line = strtok_r(NULL, "\n", &save)))
		if (!ash_endpoint_parse_numeric(line, MGMT_PORT, &ep, &err))
			mgmt_addr_add(m, line, &ep);
}

void mgmt_memory_close(struct ash_mgmt *m)
{
	if (m->memory)
		leave(m->memory);
	m->memory = NULL;
}

/* SPDX-License-Identifier: MIT */
/*
 * Eventfds that another process writes to, watched through the reactor's ring. Unlike a libev
 * watcher, a doorbell needs no system call per event, and lets the reactor sleep on the ring alone.
 */
#ifndef ASHLAR_COMMON_IO_REACTOR_DOORBELL_H
#define ASHLAR_COMMON_IO_REACTOR_DOORBELL_H

#include "common/io/reactor/loop.h"

struct ash_doorbell;

/* Must last until the reactor is freed. */
struct ash_doorbells {
	struct reactor_poller poller;
	struct ash_reactor *reactor;
	struct ash_list pending; /* to be armed or cancelled */
};

void ash_doorbells_init(struct ash_doorbells *set, struct ash_reactor *reactor);
/* Takes @fd, and never reads it. @rang runs after one or more writes, and also spuriously. */
struct ash_doorbell *ash_doorbell_new(struct ash_doorbells *set, int fd, void (*rang)(void *arg),
				      void *arg);
/* No callback follows. */
void ash_doorbell_free(struct ash_doorbell *bell);

#endif

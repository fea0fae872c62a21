/* SPDX-License-Identifier: MIT */
/*
 * Work beside a reactor, for calls that may block for long or never return, as those that touch a
 * sick disk. Each piece of work has a thread of its own, and nobody waits for it: neither the
 * reactor, nor its end, nor the process's.
 */
#ifndef ASHLAR_COMMON_IO_REACTOR_ASIDE_H
#define ASHLAR_COMMON_IO_REACTOR_ASIDE_H

#include "common/io/reactor/run.h"

struct aside_door;

/**
 * struct ash_aside - one piece of work, in its owner's memory. The owner sets the three functions.
 * @work: in the thread. May only use what belongs to this piece of work: reactor and owner may be
 *        gone long since.
 * @done: afterwards, in the reactor. The memory is the owner's again.
 * @drop: instead of @done, when the reactor was freed before: gives back whatever belongs to the
 *        work. In the thread, or within ash_reactor_free().
 */
struct ash_aside {
	void (*work)(struct ash_aside *a);
	void (*done)(struct ash_aside *a);
	void (*drop)(struct ash_aside *a);
	/* of the mechanism */
	struct ash_task task;
	struct aside_door *door;
};

/* Context: the reactor's thread. Return: 0, and @done or @drop will be called once, never before
 * this has returned; -errno if no thread could be started: nothing will be called. */
int ash_aside_start(struct ash_reactor *r, struct ash_aside *a);

#endif

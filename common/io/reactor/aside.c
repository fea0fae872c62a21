// SPDX-License-Identifier: MIT
/*
 * Threads outlive the reactor that started them, so they know only its door: counted memory of its
 * own, which the reactor shuts when it ends. Who comes too late clears up after himself.
 */
#include "common/io/reactor/aside.h"

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>

#include "common/io/reactor/loop.h"

/* @r: NULL once shut. @users: the reactor and the threads. */
struct aside_door {
	pthread_mutex_t lock;
	struct ash_reactor *r;
	unsigned users;
	cpu_set_t cpus; /* from before the reactor was pinned; empty if unknown */
};

struct aside_door *aside_door_new(struct ash_reactor *r)
{
	struct aside_door *door = calloc(1, sizeof(*door));

	if (!door)
		return NULL;
	pthread_mutex_init(&door->lock, NULL);
	sched_getaffinity(0, sizeof(door->cpus), &door->cpus);
	door->r = r;
	door->users = 1;
	return door;
}

/* Gives back the lock, too. */
static void leave(struct aside_door *door)
{
	bool last = --door->users == 0;

	pthread_mutex_unlock(&door->lock);
	if (!last)
		return;
	pthread_mutex_destroy(&door->lock);
	free(door);
}

static void arrived(struct ash_task *task)
{
	struct ash_aside *a = ash_container_of(task, struct ash_aside, task);

	a->done(a);
}

void aside_door_shut(struct aside_door *door)
{
	struct ash_task **at, *task;

	if (!door)
		return;
	pthread_mutex_lock(&door->lock);
	/* Those that arrived and will not be run any more. */
	for (at = &door->r->remote; (task = *at);) {
		if (task->fn != arrived) {
			at = &task->next;
			continue;
		}
		*at = task->next;
		ash_container_of(task, struct ash_aside, task)
			->drop(ash_container_of(task, struct ash_aside, task));
	}
	door->r = NULL;
	leave(door);
}

static void *thread_main(void *arg)
{
	struct ash_aside *a = arg;
	struct aside_door *door = a->door;
	bool late;

	sched_setaffinity(0, sizeof(door->cpus), &door->cpus);
	a->work(a);
	pthread_mutex_lock(&door->lock);
	late = !door->r;
	if (!late)
		ash_reactor_send(door->r, &a->task);
	leave(door);
	if (late)
		a->drop(a);
	return NULL;
}

int ash_aside_start(struct ash_reactor *r, struct ash_aside *a)
{
	pthread_t thread;
	sigset_t all, old;
	int err;

	a->task.fn = arrived;
	a->door = r->door;
	pthread_mutex_lock(&r->door->lock);
	r->door->users++;
	pthread_mutex_unlock(&r->door->lock);
	/* Signals are for threads that return. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &old);
	err = pthread_create(&thread, NULL, thread_main, a);
	pthread_sigmask(SIG_SETMASK, &old, NULL);
	if (!err) {
		pthread_detach(thread);
		return 0;
	}
	pthread_mutex_lock(&r->door->lock);
	leave(r->door);
	return -err;
}

// SPDX-License-Identifier: MIT
#include "common/io/reactor/doorbell.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/clean.h"

struct ash_doorbell {
	struct ring_completion completion;
	struct ash_doorbells *set;
	struct ash_list link;
	void (*rang)(void *arg); /* NULL: freed by its owner, and waiting for the kernel */
	void *arg;
	int fd;
	bool armed;
};

static void destroy(struct ash_doorbell *bell)
{
	ash_list_remove(&bell->link);
	close(bell->fd);
	free(bell);
}

static void on_event(struct ring_completion *completion, int res, unsigned flags)
{
	struct ash_doorbell *bell = ash_container_of(completion, struct ash_doorbell, completion);

	if (flags & IORING_CQE_F_MORE) {
		bell->set->reactor->inflight++; /* the operation goes on */
	} else if (!bell->rang) {
		destroy(bell);
		return;
	} else {
		/* The kernel ends a multishot poll when the completion queue overflows. */
		bell->armed = false;
		if (res == POLLIN || res == -ECANCELED || res == -ENOMEM)
			ash_list_push_back(&bell->set->pending, &bell->link);
	}
	if (bell->rang)
		bell->rang(bell->arg);
}

static void submit(struct reactor_poller *poller)
{
	struct ash_doorbells *set = ash_container_of(poller, struct ash_doorbells, poller);
	struct io_uring_sqe *sqe;

	while (!ash_list_empty(&set->pending) && (sqe = ring_sqe(set->reactor))) {
		struct ash_doorbell *bell =
			ash_container_of(ash_list_pop(&set->pending), struct ash_doorbell, link);

		if (bell->rang) {
			io_uring_prep_poll_multishot(sqe, bell->fd, POLLIN);
			io_uring_sqe_set_data(sqe, &bell->completion);
			bell->armed = true;
		} else {
			io_uring_prep_cancel(sqe, &bell->completion, 0);
			io_uring_sqe_set_data(sqe, NULL);
		}
	}
}

static bool has_work(struct reactor_poller *poller)
{
	return !ash_list_empty(&ash_container_of(poller, struct ash_doorbells, poller)->pending);
}

void ash_doorbells_init(struct ash_doorbells *set, struct ash_reactor *reactor)
{
	*set = (struct ash_doorbells){.poller = {.submit = submit, .has_work = has_work},
				      .reactor = reactor};
	ash_list_init(&set->pending);
	reactor_add_poller(reactor, &set->poller);
}

struct ash_doorbell *ash_doorbell_new(struct ash_doorbells *set, int fd, void (*rang)(void *arg),
				      void *arg)
{
	struct ash_doorbell *bell = ash_xcalloc(1, sizeof(*bell));

	*bell = (struct ash_doorbell){
		.completion.fn = on_event, .set = set, .rang = rang, .arg = arg, .fd = fd};
	ash_list_push_back(&set->pending, &bell->link);
	return bell;
}

void ash_doorbell_free(struct ash_doorbell *bell)
{
	bell->rang = NULL;
	if (bell->armed)
		ash_list_push_back(&bell->set->pending, &bell->link);
	else
		destroy(bell);
}

// SPDX-License-Identifier: MIT
/* A pool's usage is known only with a delay, so a fast transfer slows down before the pool's limit.
 */
#include <sys/param.h>

#include "sdr/shell/daemon.h"

/* NULL if all records are in use. */
static struct sdr_intake *intake_of(struct sdr_daemon *d, uint64_t pool, uint64_t now_ns)
{
	struct sdr_pool *unused = NULL, *end = d->pools + sizeof(d->pools) / sizeof(*d->pools);

	for (struct sdr_pool *p = d->pools; p < end; p++) {
		if (p->id == pool)
			return &p->intake;
		if (!unused && !sdr_intake_unreported(&p->intake, now_ns))
			unused = p;
	}
	if (unused)
		unused->id = pool;
	return unused ? &unused->intake : NULL;
}

/* With @bytes 0 it only checks. */
static bool book(struct sdr_daemon *d, uint64_t group, uint64_t bytes, uint64_t now_ns)
{
	bool fits = true;

	for (size_t i = 0; i < d->info->n_rooms; i++) {
		const Pb__ReceivingRoom *room = d->info->rooms[i];
		struct sdr_intake *intake =
			room->group == group ? intake_of(d, room->pool, now_ns) : NULL;

		if (room->group == group)
			fits &= intake && sdr_intake_unreported(intake, now_ns) < room->bytes;
		if (intake)
			sdr_intake_add(intake, bytes);
	}
	return fits;
}

bool sdr_intake_book(struct sdr_daemon *d, uint64_t group, uint64_t bytes)
{
	uint64_t now_ns;
	bool fits;

	pthread_mutex_lock(&d->lock);
	now_ns = ash_clock_ns();
	fits = book(d, group, 0, now_ns);
	if (fits)
		book(d, group, bytes, now_ns);
	pthread_mutex_unlock(&d->lock);
	return fits;
}

uint64_t sdr_intake_room(struct sdr_daemon *d, uint64_t group)
{
	uint64_t least = UINT64_MAX, now_ns;

	pthread_mutex_lock(&d->lock);
	now_ns = ash_clock_ns();
	for (size_t i = 0; i < d->info->n_rooms; i++) {
		const Pb__ReceivingRoom *room = d->info->rooms[i];
		struct sdr_intake *intake;
		uint64_t booked;

		if (room->group != group)
			continue;
		intake = intake_of(d, room->pool, now_ns);
		booked = intake ? sdr_intake_unreported(intake, now_ns) : 0;
		least = MIN(least, room->bytes - MIN(room->bytes, booked));
	}
	pthread_mutex_unlock(&d->lock);
	return least;
}

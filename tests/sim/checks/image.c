// SPDX-License-Identifier: MIT
#include "tests/sim/checks/image.h"

#include <stdlib.h>

#include "common/base/clean.h"

struct sector {
	uint32_t first, count; /* in image.value */
};

struct image {
	struct sim_world *w;
	struct history *h;
	unsigned volume;
	const char *name;
	struct cut_window *window;
	struct sector *sector;
	struct hist_value *value;
	uint32_t values, room;
};

static void add_value(void *arg, uint64_t lba, const struct hist_value *value)
{
	struct image *image = arg;

	if (value->before <= image->window->after)
		return;
	if (image->values == image->room) {
		image->room = image->room ? 2 * image->room : 4096;
		image->value = ash_xrealloc(image->value, image->room * sizeof(*image->value));
	}
	if (!image->sector[lba].count++)
		image->sector[lba].first = image->values;
	image->value[image->values++] = *value;
}

struct image *image_new(struct sim_world *w, struct history *h, unsigned volume, const char *name,
			struct cut_window *window)
{
	struct image *image = ash_xcalloc(1, sizeof(*image));

	*image = (struct image){.w = w, .h = h, .volume = volume, .name = name, .window = window};
	image->sector = ash_xcalloc(hist_sectors(h, volume), sizeof(*image->sector));
	hist_each_value(h, volume, add_value, image);
	return image;
}

void image_free(struct image *image)
{
	if (!image)
		return;
	free(image->sector);
	free(image->value);
	free(image);
}

static void narrow(struct image *image, uint64_t lba, const struct hist_value *v)
{
	struct cut_window *window = image->window;

	if (v->after >= window->before || v->before <= window->after)
		sim_fail(
			image->w, "snapshot",
			"%s is inconsistent: sector %llu has write #%llu, current from %llu to %lld, "
			"but other sectors put the cut between %llu and %lld",
			image->name, (unsigned long long)lba, (unsigned long long)v->write,
			(unsigned long long)v->after, (long long)v->before,
			(unsigned long long)window->after, (long long)window->before);
	window->after = v->after > window->after ? v->after : window->after;
	window->before = v->before < window->before ? v->before : window->before;
}

/* Zeros look alike, so they get the widest bounds of all that could explain them. */
static void see(struct image *image, uint64_t lba, uint64_t write)
{
	struct sector *s = &image->sector[lba];
	struct hist_value seen = {.write = write, .after = UINT64_MAX};

	if (!s->count && !write)
		return; /* never touched */
	for (uint32_t i = s->first; i < s->first + s->count; i++) {
		const struct hist_value *v = &image->value[i];

		if (v->write != write)
			continue;
		seen.after = v->after < seen.after ? v->after : seen.after;
		seen.before = v->before > seen.before ? v->before : seen.before;
	}
	if (!seen.before) {
		sim_fail(image->w, "snapshot",
			 "%s sector %llu has write #%lld (0: zeros, -1: garbage); expected one of "
			 "%u, such as #%llu",
			 image->name, (unsigned long long)lba, (long long)write, s->count,
			 (unsigned long long)(s->count ? image->value[s->first].write : 0));
		return;
	}
	image->value[s->first] = seen;
	s->count = 1;
	narrow(image, lba, &seen);
}

void image_see(struct image *image, uint64_t lba, uint64_t sectors, const uint8_t *data)
{
	for (uint64_t i = 0; i < sectors; i++)
		see(image, lba + i,
		    data ? hist_write_of(image->h, image->volume, lba + i, data + i * SIM_SECTOR)
			 : 0);
}

void image_see_same(struct image *image, const struct image *base, uint64_t lba, uint64_t sectors)
{
	for (uint64_t k = lba; k < lba + sectors; k++) {
		const struct sector *s = &base->sector[k];

		if (s->count <= 1)
			see(image, k, s->count ? base->value[s->first].write : 0);
	}
}

void image_restore(const struct image *image)
{
	for (uint64_t k = 0; k < hist_sectors(image->h, image->volume); k++) {
		const struct sector *s = &image->sector[k];

		hist_restore(image->h, image->volume, k, s->count ? &image->value[s->first] : NULL,
			     s->count);
	}
}

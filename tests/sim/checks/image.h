/* SPDX-License-Identifier: MIT */
/*
 * Snapshot checker. An image holds, per sector, the values that the history allowed between the
 * request and the publication of a snapshot. The first read picks one for good. Each pick also
 * narrows the instant of the cut, which all images of a consistency group share: if no instant is
 * left, the group includes a write and lacks an earlier one.
 */
#ifndef ASHLAR_TESTS_SIM_IMAGE_H
#define ASHLAR_TESTS_SIM_IMAGE_H

#include "tests/sim/checks/history.h"

struct image;

/* On the history's clock. */
struct cut_window {
	uint64_t after, before;
};

/* Call at publication, with an operation still in flight that began at @window->after. */
struct image *image_new(struct sim_world *w, struct history *h, unsigned volume, const char *name,
			struct cut_window *window);
void image_free(struct image *image);
/* @data: NULL for zeros. */
void image_see(struct image *image, uint64_t lba, uint64_t sectors, const uint8_t *data);
/* The range was reported as equal to that of @base. */
void image_see_same(struct image *image, const struct image *base, uint64_t lba, uint64_t sectors);
/* The history's volume continues from the image, after a revert or as a clone. */
void image_restore(const struct image *image);

#endif

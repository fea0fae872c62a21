/* SPDX-License-Identifier: MIT */
/* The files of an image and its backing chain: finds the defects that QEMU reads past. */
#ifndef ASHLAR_SDC_TRANSFER_IMAGE_FILES_H
#define ASHLAR_SDC_TRANSFER_IMAGE_FILES_H

#include <jansson.h>

#include "sdc/transfer/transfer.h"

struct ash_image_files {
	struct ash_image_file *file;
	size_t count;
};

/* Remembers the state of @path, if it is a regular file. Fails if it is shorter than @min_bytes. */
struct ash_error ash_image_files_add(struct ash_image_files *files, const char *path,
				     uint64_t min_bytes);
/* Adds and checks one image and its extents. The last four arguments are from `qemu-img info`. */
struct ash_error ash_image_files_inspect(struct ash_image_files *files, const char *path,
					 const char *driver, uint64_t disk_bytes,
					 const json_t *extents, bool has_backing);
/* Fails if QEMU would open another @data_file than the one beside the image @path. */
struct ash_error ash_image_check_data_file(const char *path, const char *data_file);
struct ash_error ash_image_files_check_unchanged(const struct ash_image_files *files);
void ash_image_files_done(struct ash_image_files *files);

#endif

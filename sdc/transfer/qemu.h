/* SPDX-License-Identifier: MIT */
/*
 * Disk images through QEMU's tools, so that no foreign data is decoded in this process.
 *
 * @driver is QEMU's name of a format. @name is an RBD image, or a path that starts with "/" or
 * "./", which QEMU cannot take for an option or a protocol.
 */
#ifndef ASHLAR_SDC_TRANSFER_QEMU_H
#define ASHLAR_SDC_TRANSFER_QEMU_H

#include "sdc/transfer/child.h"
#include "sdc/transfer/image_files.h"
#include "sdc/transfer/pump.h"

/* ---------------------------------------------------------------- qemu_img.c */

/* Returns @path as a @name, to be freed. */
char *ash_qemu_name(const char *path);
/* Refuses an image that is damaged, encrypted or in use; without @follow, also an overlay. */
struct ash_error ash_qemu_check(const struct ash_transfer_env *env, const char *driver,
				const char *name, bool follow, struct ash_image_files *files);
struct ash_error ash_qemu_create(const struct ash_transfer_env *env, const char *driver,
				 const char *name, uint64_t size_bytes);
/* The error for a tool that has ended with @code. @what starts the message. */
struct ash_error ash_qemu_failure(const struct ash_transfer_env *env, const struct ash_child *tool,
				  int code, const char *what);

/* ---------------------------------------------------------------- qemu_nbd.c */

struct ash_qemu;

struct ash_error ash_qemu_open(const struct ash_transfer_env *env, const char *driver,
			       const char *name, bool writable, struct ash_qemu **ret_image);
uint64_t ash_qemu_size_bytes(const struct ash_qemu *q);
/* The first argument of these is the image. Only extents with data may be written. */
ash_source_fn ash_qemu_read;
ash_sink_fn ash_qemu_write;
/* Flushes and frees the image. Returns @err if it is set, else the first error. */
struct ash_error ash_qemu_close(struct ash_qemu *q, const struct ash_error *err);

#endif

/* SPDX-License-Identifier: MIT */
/* Recognizes disk images, and files that are often mistaken for one, by their first bytes. */
#ifndef ASHLAR_SDC_TRANSFER_SIGNATURE_H
#define ASHLAR_SDC_TRANSFER_SIGNATURE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ASH_SIGNATURE_BYTES 512
#define ASH_INCOMPLETE_EXTENSION ".incomplete" /* of an exported image that lacks data */

/**
 * struct ash_signature - what a header says. All strings are static.
 * @what: such as "a qcow2 image"; NULL if there is no known signature.
 * @format: the value of --format that imports it; NULL if none does.
 * @advice: what to do instead, if there is a @what but no @format.
 * @decompressor: the program that unpacks it; "" for a compressed file that none does here.
 * @names_files: QEMU would open other files merely to inspect it.
 * @min_bytes: a shorter file is truncated.
 */
struct ash_signature {
	const char *what, *format, *advice, *decompressor;
	bool names_files;
	uint64_t min_bytes;
};

/* Looks at up to ASH_SIGNATURE_BYTES. */
struct ash_signature ash_signature_of(const void *head, size_t bytes);
/* The format that a file name's extension stands for, or NULL. */
const char *ash_format_of_name(const char *path);
/* The length of @path without a compressor's extension; 0 if it has none. */
size_t ash_uncompressed_name_length(const char *path);

#endif

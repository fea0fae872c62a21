/* SPDX-License-Identifier: MIT */
/*
 * The manifest of a signed release, as deploy/make-release writes it. Lines of other kinds are
 * ignored, so that later releases can add some.
 *
 *   ashlar-release 1
 *   version 0.5.0-1
 *   architecture x86_64
 *   package deb BYTES SHA256 FILE
 */
#ifndef ASHLAR_SERVER_LINK_MANIFEST_H
#define ASHLAR_SERVER_LINK_MANIFEST_H

#include "common/base/err.h"
#include "common/tls/cert.h"

#define MANIFEST_MAX_BYTES 4096
#define MANIFEST_SIGNATURE_BYTES 64
#define MANIFEST_PACKAGE_MAX_BYTES (1ULL << 30)

/* MAJOR.MINOR.PATCH-REVISION */
struct release_version {
	uint32_t part[4];
};

/* @file: its name, without a directory. */
struct manifest {
	struct release_version version;
	char version_text[48], architecture[32], file[128];
	uint64_t bytes;
	uint8_t sha256[ASH_DIGEST_BYTES];
};

/* Return: 0 or -EINVAL. */
int release_version_parse(const char *text, struct release_version *ret_version);
/* As strcmp(). */
int release_version_compare(const struct release_version *a, const struct release_version *b);

/* Does not verify a signature. @format: the package that is wanted, "deb" or "rpm". */
struct ash_error manifest_parse(const uint8_t *data, size_t bytes, const char *format,
				struct manifest *ret_manifest);

#endif

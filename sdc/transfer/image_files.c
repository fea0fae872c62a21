// SPDX-License-Identifier: MIT
#include "sdc/transfer/image_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <string.h>

#include "common/base/clean.h"
#include "sdc/transfer/raw.h"

#define SECTOR_BYTES 512
#define DESCRIPTOR_BYTES (1 << 20)	     /* QEMU reads no more */
#define REPLACEMENT_CHARACTER "\xef\xbf\xbd" /* for invalid UTF-8, in QEMU's JSON */

struct ash_image_file {
	char *path;
	struct stat seen;
};

struct ash_error ash_image_files_add(struct ash_image_files *files, const char *path,
				     uint64_t min_bytes)
{
	struct stat st;

	if (strstr(path, REPLACEMENT_CHARACTER) && stat(path, &st))
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "cannot check %.200s, whose path is not UTF-8; rename it",
				      path);
	if (stat(path, &st) || !S_ISREG(st.st_mode))
		return ash_error_ok();
	if ((uint64_t)st.st_size < min_bytes) /* QEMU would read the missing end as zeros */
		return ash_error_make(ASH_E_STATE,
				      "%.200s is truncated: it has %lld of %" PRIu64 " bytes", path,
				      (long long)st.st_size, min_bytes);
	files->file = ash_xrealloc(files->file, (files->count + 1) * sizeof(*files->file));
	files->file[files->count++] = (struct ash_image_file){ash_xstrdup(path), st};
	return ash_error_ok();
}

/* Parses the next line of the form ACCESS SECTORS TYPE ["FILE" [OFFSET]], if there is one. */
static bool next_extent(char **text, uint64_t *ret_bytes, uint64_t *ret_offset)
{
	for (char *line; (line = strsep(text, "\r\n"));) {
		const char *quote = strrchr(line, '"'),
			   *access = strtok_r(line, " \t", &line) ?: "";

		if (!strcmp(access, "RW") || !strcmp(access, "RDONLY") ||
		    !strcmp(access, "NOACCESS")) {
			*ret_bytes = strtoull(line, NULL, 10) * SECTOR_BYTES;
			*ret_offset = quote ? strtoull(quote + 1, NULL, 10) * SECTOR_BYTES : 0;
			return true;
		}
	}
	return false;
}

/* QEMU skips the extents that it does not support, which shifts all later data. */
static struct ash_error check_extent_sum(const char *path, const char *descriptor,
					 uint64_t disk_bytes)
{
	ash_auto_free char *copy = ash_xstrdup(descriptor);
	uint64_t sum = 0, bytes, offset;

	for (char *rest = copy; next_extent(&rest, &bytes, &offset);)
		sum += bytes;
	if (sum <= disk_bytes)
		return ash_error_ok();
	return ash_error_make(ASH_E_UNSUPPORTED,
			      "QEMU would read only %" PRIu64 " of the %" PRIu64
			      " bytes of %.200s, "
			      "since it skips extents such as ZERO and RDONLY; clone the disk with "
			      "its hypervisor first",
			      disk_bytes, sum, path);
}

/* Only @descriptor, which may be NULL, has the offsets of flat extents. */
static struct ash_error add_extents(struct ash_image_files *files, const json_t *extents,
				    char *descriptor)
{
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < json_array_size(extents) && !ash_failed(&err); i++) {
		const json_t *extent = json_array_get(extents, i);
		const char *type = json_string_value(json_object_get(extent, "format")) ?: "";
		const char *path = json_string_value(json_object_get(extent, "filename")) ?: "";
		bool flat = !strcmp(type, "FLAT") || !strcmp(type, "VMFS");
		uint64_t bytes =
			(uint64_t)json_integer_value(json_object_get(extent, "virtual-size"));
		uint64_t offset = 0;

		next_extent(&descriptor, &bytes, &offset);
		err = ash_image_files_add(files, path, flat ? offset + bytes : 0);
	}
	return err;
}

/* Whether @key has a value with a character that is not in @blank. */
static bool is_set(const char *descriptor, const char *key, const char *blank)
{
	for (const char *at = descriptor; (at = strstr(at, key));) {
		at += strlen(key);
		at += strspn(at, " \t");
		if (*at == '=')
			return strspn(at + 1, blank) < strcspn(at + 1, "\r\n");
	}
	return false;
}

/* VMware links a snapshot to its parent by content ID, and VirtualBox by UUID. */
static bool has_parent(const char *descriptor)
{
	return (is_set(descriptor, "\nparentCID", "fF \t") &&
		is_set(descriptor, "\nparentCID", "0 \t")) ||
	       is_set(descriptor, "\nddb.uuid.parent", "0-\" \t");
}

struct ash_error ash_image_files_inspect(struct ash_image_files *files, const char *path,
					 const char *driver, uint64_t disk_bytes,
					 const json_t *extents, bool has_backing)
{
	ash_auto_free char *head = ash_xcalloc(1, DESCRIPTOR_BYTES + 1);
	ash_auto_close int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct ash_signature found;
	struct ash_error err;
	char *descriptor;

	if (fd < 0 || !strcmp(driver, "raw")) /* a backing image need not be a file */
		return ash_image_files_add(files, path, 0);
	if (read(fd, head, DESCRIPTOR_BYTES) < 0)
		return ash_error_make(ASH_E_STATE, "cannot read %.200s: %s", path, strerror(errno));
	found = ash_signature_of(head, ASH_SIGNATURE_BYTES);
	if (!strcmp(driver, "vpc") && found.advice)
		return ash_error_make(ASH_E_STATE, "%.200s is %s; %s", path, found.what,
				      found.advice);
	descriptor = extents && found.names_files ? head : NULL;
	/* QEMU would read the parent's blocks as zeros. A sparse header precedes its descriptor. */
	if (extents && !has_backing &&
	    has_parent(strncmp(head, "KDMV", 4) != 0 ? head : head + SECTOR_BYTES))
		return ash_error_make(
			ASH_E_UNSUPPORTED,
			"%.200s is a differencing image that does not name its parent's file; clone the disk with its hypervisor first",
			path);
	err = ash_image_files_add(files, path, found.min_bytes);
	if (!ash_failed(&err) && descriptor)
		err = check_extent_sum(path, descriptor, disk_bytes);
	return ash_failed(&err) ? err : add_extents(files, extents, descriptor);
}

/* QEMU looks up a data file, unlike other named files, in the working directory. */
struct ash_error ash_image_check_data_file(const char *path, const char *data_file)
{
	ash_auto_free char *copy = ash_xstrdup(path);
	ash_auto_close int directory = open(dirname(copy), O_PATH | O_CLOEXEC);
	struct stat opened, beside;

	if (*data_file == '/' || stat(data_file, &opened))
		return ash_error_ok();
	if (directory >= 0 && !fstatat(directory, data_file, &beside, 0) &&
	    beside.st_dev == opened.st_dev && beside.st_ino == opened.st_ino)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE,
		"QEMU would take the data file of %.200s from the working directory; change to the image's directory, or set an absolute path with `qemu-img amend -o data_file=PATH`",
		path);
}

struct ash_error ash_image_files_check_unchanged(const struct ash_image_files *files)
{
	struct ash_error err = ash_error_ok();
	struct stat now;

	for (size_t i = 0; i < files->count && !ash_failed(&err); i++)
		if (!stat(files->file[i].path, &now))
			err = ash_file_check_unchanged(files->file[i].path, &files->file[i].seen,
						       &now);
	return err;
}

void ash_image_files_done(struct ash_image_files *files)
{
	for (size_t i = 0; i < files->count; i++)
		free(files->file[i].path);
	free(files->file);
}

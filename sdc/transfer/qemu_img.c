// SPDX-License-Identifier: MIT
/* Inspecting and creating images with qemu-img. */
#include <inttypes.h>
#include <jansson.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "sdc/transfer/qemu.h"

/* Exit codes of `qemu-img check` that do not mean damage. */
#define CHECK_ONLY_LEAKS 3
#define CHECK_UNSUPPORTED 63

char *ash_qemu_name(const char *path)
{
	size_t room = strlen(path) + sizeof("./");
	char *name = ash_xcalloc(1, room);

	snprintf(name, room, "%s%s", *path == '/' ? "" : "./", path);
	return name;
}

struct ash_error ash_qemu_failure(const struct ash_transfer_env *env, const struct ash_child *tool,
				  int code, const char *what)
{
	struct ash_error err = ash_io_status(env, "", 0);

	if (ash_failed(&err))
		return err;
	if (code == ASH_CHILD_NOT_FOUND)
		return ash_error_make(
			ASH_E_UNSUPPORTED,
			"this format needs qemu-img and qemu-nbd; install the package "
			"qemu-utils (Debian) or qemu-img (RHEL)");
	return ash_error_make(ASH_E_STATE, "%s%s%s", what, *tool->complaint ? ": " : "",
			      tool->complaint);
}

static struct ash_error run(const struct ash_transfer_env *env, const char *const argv[],
			    const char *failure, char **ret_output)
{
	struct ash_child tool;
	struct ash_error err = ash_child_start(&tool, argv, -1);
	int code = ash_failed(&err) ? 0 : ash_child_wait(&tool, env, ret_output);

	if (!strcmp(argv[1], "check") && (code == CHECK_ONLY_LEAKS || code == CHECK_UNSUPPORTED))
		return err;
	return code ? ash_qemu_failure(env, &tool, code, failure) : err;
}

static const char *text_of(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key)) ?: "";
}

static json_int_t number_of(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static const json_t *details_of(const json_t *info)
{
	return json_object_get(json_object_get(info, "format-specific"), "data");
}

/* The part of a disk that one file holds. */
struct part {
	const char *path;
	json_int_t start, bytes;
	json_int_t file_end; /* of its last uncompressed data */
	bool malformed;
};

static void take_range(void *arg, const char *line)
{
	const char *object = strchr(line, '{');
	json_auto_t *range = object ? json_loads(object, JSON_DISABLE_EOF_CHECK, NULL) : NULL;
	struct part *p = arg;

	p->malformed |= object && !range;
	if (json_is_true(json_object_get(range, "data")) && !number_of(range, "depth") &&
	    json_object_get(range, "offset"))
		p->file_end =
			MAX(p->file_end, number_of(range, "offset") + number_of(range, "length"));
}

/* QEMU reads zeros beyond the end of a file, and its check accepts a cut inside the last cluster.
 */
static struct ash_error check_part(const struct ash_transfer_env *env, const char *driver,
				   const char *name, struct part part,
				   struct ash_image_files *files)
{
	char start[48], length[48];
	const char *argv[] = {"qemu-img", "map", "--output=json", start, length, "-f", driver, "--",
			      name,	  NULL};
	struct ash_child tool;
	struct ash_error err;
	int code;

	snprintf(start, sizeof(start), "--start-offset=%lld", (long long)part.start);
	snprintf(length, sizeof(length), "--max-length=%lld", (long long)part.bytes);
	err = ash_child_start(&tool, argv, -1);
	if (ash_failed(&err))
		return err;
	ash_child_read_lines(&tool, env, take_range, &part);
	code = ash_child_wait(&tool, env, NULL);
	if (code)
		return ash_qemu_failure(env, &tool, code, "cannot map the image");
	if (part.malformed)
		return ash_error_make(ASH_E_STATE, "the output of `qemu-img map` is malformed");
	return ash_image_files_add(files, part.path, (uint64_t)part.file_end);
}

/* The headers of the other formats give the file's length. */
static struct ash_error check_lengths(const struct ash_transfer_env *env, const json_t *info,
				      const json_t *details, const char *name,
				      struct ash_image_files *files)
{
	const char *driver = text_of(info, "format"), *data_file = text_of(details, "data-file");
	struct part part = {.path = *data_file ? data_file : name,
			    .bytes = number_of(info, "virtual-size")};
	const json_t *extents = json_object_get(details, "extents");
	struct ash_error err = ash_error_ok();

	if (!strcmp(driver, "qcow2"))
		return check_part(env, driver, name, part, files);
	for (size_t i = 0; i < json_array_size(extents) && !ash_failed(&err); i++) {
		const json_t *extent = json_array_get(extents, i);

		part.path = text_of(extent, "filename");
		part.bytes = number_of(extent, "virtual-size");
		if (number_of(extent, "cluster-size")) /* not flat */
			err = check_part(env, driver, name, part, files);
		part.start += part.bytes;
	}
	return err;
}

static struct ash_error check_one(const struct ash_transfer_env *env, const json_t *info,
				  const char *name, struct ash_image_files *files)
{
	const json_t *details = details_of(info);
	const char *argv[] = {"qemu-img", "check", "-f", text_of(info, "format"), "--", name, NULL};
	json_int_t disk_bytes = number_of(info, "virtual-size");
	struct ash_error err = ash_image_files_inspect(
		files, name, text_of(info, "format"), (uint64_t)disk_bytes,
		json_object_get(details, "extents"), *text_of(info, "backing-filename"));
	char failure[200];

	snprintf(failure, sizeof(failure), "QEMU reports %.150s as damaged", name);
	if (json_is_true(json_object_get(info, "encrypted")))
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "%.200s is encrypted; decrypt it with qemu-img first", name);
	if (json_is_true(json_object_get(details, "corrupt")))
		return ash_error_make(ASH_E_STATE, "%s: it is marked as corrupt", failure);
	if (json_is_true(json_object_get(info, "dirty-flag")))
		snprintf(failure, sizeof(failure),
			 "%.100s was not closed cleanly; repair it with `qemu-img check -r all`",
			 name);
	if (!ash_failed(&err))
		err = ash_image_check_data_file(name, text_of(details, "data-file"));
	if (!ash_failed(&err))
		err = run(env, argv, failure, NULL);
	return ash_failed(&err) ? err : check_lengths(env, info, details, name, files);
}

/* QEMU compares a VMDK's content IDs only in reads, which the parent's holes do not get. */
static struct ash_error check_parent(const json_t *child, const json_t *parent)
{
	const json_t *expected = json_object_get(details_of(child), "parent-cid");

	if (!expected || json_equal(expected, json_object_get(details_of(parent), "cid")))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE,
		"%.150s has changed since its snapshot %.150s was taken, or is another disk: the content IDs differ",
		text_of(parent, "filename"), text_of(child, "filename"));
}

struct ash_error ash_qemu_check(const struct ash_transfer_env *env, const char *driver,
				const char *name, bool follow, struct ash_image_files *files)
{
	const char *argv[] = {"qemu-img", "info", "--output=json",
			      "-f",	  driver, follow ? "--backing-chain" : "--",
			      name,	  NULL};
	ash_auto_free char *output = NULL;
	const char *failure =
		!strcmp(driver, "vmdk")
			? "cannot open the image (if it has several files, name its descriptor)"
			: "cannot open the image";
	struct ash_error err = run(env, argv, failure, &output);
	json_auto_t *info = ash_failed(&err) ? NULL : json_loads(output, 0, NULL);
	const json_t *top = follow ? json_array_get(info, 0) : info;

	if (ash_failed(&err))
		return err;
	if (!json_is_object(top))
		return ash_error_make(ASH_E_STATE, "the output of `qemu-img info` is malformed");
	if (!follow && json_object_get(top, "backing-filename"))
		return ash_error_make(ASH_E_DENIED,
				      "the image has a backing file, which could be any file of "
				      "this host; if you trust the image, add --follow-files");
	err = check_one(env, top, name, files);
	for (size_t i = 1; i < json_array_size(info) && !ash_failed(&err); i++) {
		const json_t *backing = json_array_get(info, i);

		err = check_parent(json_array_get(info, i - 1), backing);
		if (!ash_failed(&err))
			err = check_one(env, backing, text_of(backing, "filename"), files);
	}
	return err;
}

struct ash_error ash_qemu_create(const struct ash_transfer_env *env, const char *driver,
				 const char *name, uint64_t size_bytes)
{
	char size[24];
	const char *argv[] = {"qemu-img", "create", "-f", driver, name, size, NULL};

	snprintf(size, sizeof(size), "%" PRIu64, size_bytes);
	return run(env, argv, "cannot create the image", NULL);
}

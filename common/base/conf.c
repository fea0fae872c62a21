// SPDX-License-Identifier: MIT
#include "common/base/conf.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/clean.h"

#define BOM "\xef\xbb\xbf"
#define FILE_MAX_BYTES (1u << 20)

static void add(struct ash_conf *conf, const char *key, const char *value, bool from_flag)
{
	conf->entry = ash_xrealloc(conf->entry, (conf->count + 1) * sizeof(*conf->entry));
	conf->entry[conf->count++] = (struct ash_conf_entry){
		.key = ash_xstrdup(key), .value = ash_xstrdup(value), .from_flag = from_flag};
}

void ash_conf_add(struct ash_conf *conf, const char *key, const char *value)
{
	add(conf, key, value, false);
}

/* The whole file as text. Return 0 or -errno. */
static int read_text(const char *path, char **ret_text)
{
	char *text = ash_xcalloc(1, FILE_MAX_BYTES + 1);
	FILE *file = fopen(path, "re");
	int err = 0;
	size_t n;

	if (!file) {
		err = -errno;
		free(text);
		return err;
	}
	n = fread(text, 1, FILE_MAX_BYTES + 1, file);
	if (ferror(file))
		err = errno ? -errno : -EIO;
	else if (n > FILE_MAX_BYTES)
		err = -EFBIG;
	else if (memchr(text, '\0', n))
		err = -EBADMSG;
	fclose(file);
	if (err)
		free(text);
	else
		*ret_text = text;
	return err;
}

struct ash_error ash_conf_read(struct ash_conf *conf, const char *path)
{
	ash_auto_free char *text = NULL;
	int result = read_text(path, &text);

	if (result == -EBADMSG)
		return ash_error_make(ASH_E_USAGE, "%s is binary or UTF-16; save it as UTF-8 text",
				      path);
	if (result)
		return ash_error_make(ASH_E_USAGE, "%s: cannot be read: %s", path,
				      strerror(-result));
	free(conf->text);
	conf->text = ash_xstrdup(strncmp(text, BOM, strlen(BOM)) ? text : text + strlen(BOM));
	return ash_error_ok();
}

struct ash_error ash_conf_load(struct ash_conf *conf, const char *path, const char *const *known)
{
	struct ash_error err = ash_conf_read(conf, path);

	return ash_failed(&err) ? err : ash_conf_parse(conf, conf->text, path, known);
}

bool ash_conf_is_flag(const struct ash_conf *conf, const char *key)
{
	for (size_t i = 0; i < conf->count; i++)
		if (conf->entry[i].from_flag && strcmp(conf->entry[i].key, key) == 0)
			return true;
	return false;
}

void ash_conf_set_flag(struct ash_conf *conf, const char *key, const char *value)
{
	add(conf, key, value, true);
}

bool ash_conf_switch(const struct ash_conf *conf, const char *key, bool *ret_on)
{
	static const char *const words[] = {"no", "yes", "false", "true", "off", "on", "0", "1"};
	const char *value = ash_conf_get(conf, key, "no");

	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		if (strcasecmp(value, words[i]) == 0) {
			*ret_on = i % 2 == 1;
			return true;
		}
	return false;
}

const char *ash_conf_nth(const struct ash_conf *conf, const char *key, size_t i)
{
	bool flags = ash_conf_is_flag(conf, key);

	for (size_t j = 0; j < conf->count; j++) {
		const struct ash_conf_entry *e = &conf->entry[j];

		if (strcmp(e->key, key) == 0 && e->from_flag == flags && i-- == 0)
			return e->value;
	}
	return NULL;
}

const char *ash_conf_get(const struct ash_conf *conf, const char *key, const char *otherwise)
{
	const char *found = NULL, *value;

	/* The last one wins, as people expect of repeated flags. */
	for (size_t i = 0; (value = ash_conf_nth(conf, key, i)); i++)
		found = value;
	return found ? found : otherwise;
}

void ash_conf_done(struct ash_conf *conf)
{
	for (size_t i = 0; i < conf->count; i++) {
		free(conf->entry[i].key);
		free(conf->entry[i].value);
	}
	free(conf->entry);
	free(conf->text);
	*conf = (struct ash_conf){0};
}

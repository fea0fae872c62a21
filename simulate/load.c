/* SPDX-License-Identifier: MIT */
/* A description out of a file: JSON if it begins with a brace, else INI. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/conf.h"
#include "simulate/simu_int.h"

#define NUMBER_TEXT 32

static const char *const lists[] = {"also", "compare", NULL};

static struct ash_error load_ini(struct ash_conf *conf, const char *path)
{
	const char *known[64] = {0};

	for (size_t i = 0; simulate_keys[i].key; i++)
		known[i] = simulate_keys[i].key;
	return ash_conf_parse(conf, conf->text, path, known);
}

/* NULL unless @value is a string or a number. */
static const char *scalar_text(const json_t *value, char buf[NUMBER_TEXT])
{
	if (json_is_integer(value))
		snprintf(buf, NUMBER_TEXT, "%lld", (long long)json_integer_value(value));
	else if (json_is_real(value))
		snprintf(buf, NUMBER_TEXT, "%.16g", json_real_value(value));
	else
		return json_string_value(value);
	return buf;
}

/* {"sds": 20, "device-size": "8TiB"} as "sds=20 device-size=8TiB". */
static struct ash_error add_group(struct ash_conf *conf, json_t *group)
{
	char text[1024] = "", number[NUMBER_TEXT];
	const char *key;
	json_t *value;
	size_t at = 0;

	json_object_foreach(group, key, value)
	{
		const char *scalar = scalar_text(value, number);

		if (!scalar)
			return ash_error_make(ASH_E_USAGE,
					      "also: %.100s: expected a string or a number", key);
		at += (size_t)snprintf(text + at, sizeof(text) - at, "%s=%s ", key, scalar);
		if (at >= sizeof(text))
			return ash_error_make(ASH_E_USAGE, "also: the object is too long");
	}
	ash_conf_add(conf, "also", text);
	return ash_error_ok();
}

static struct ash_error add_value(struct ash_conf *conf, const char *key, json_t *value)
{
	char number[NUMBER_TEXT];
	const char *scalar = scalar_text(value, number);

	if (json_is_object(value) && !strcmp(key, "also"))
		return add_group(conf, value);
	if (!scalar)
		return ash_error_make(
			ASH_E_USAGE,
			"%.100s: expected a string or a number (lists are for also and compare, objects for also)",
			key);
	ash_conf_add(conf, key, scalar);
	return ash_error_ok();
}

static struct ash_error add_member(struct ash_conf *conf, const char *name, json_t *value)
{
	ash_auto_free char *key = ash_xstrdup(name);
	struct ash_error err = ash_error_ok();

	ash_conf_fold_key(key);
	if (ash_conf_nth(conf, key, 0))
		return ash_error_make(ASH_E_USAGE, "%.100s is set twice", key);
	if (!json_is_array(value) || (strcmp(key, "also") && strcmp(key, "compare")))
		return add_value(conf, key, value);
	for (size_t i = 0; i < json_array_size(value) && !ash_failed(&err); i++)
		err = json_is_array(json_array_get(value, i))
			      ? ash_error_make(ASH_E_USAGE, "%s: a list in a list is not allowed",
					       key)
			      : add_value(conf, key, json_array_get(value, i));
	return err;
}

static struct ash_error load_json(struct ash_conf *conf, const char *path)
{
	struct ash_error err = ash_error_ok();
	json_error_t why;
	json_t *all = json_loads(conf->text, JSON_REJECT_DUPLICATES, &why), *value;
	const char *key;

	if (!all)
		return ash_error_make(ASH_E_USAGE, "%s: line %d: %.200s", path, why.line, why.text);
	json_object_foreach(all, key, value)
	{
		err = add_member(conf, key, value);
		if (ash_failed(&err)) {
			ash_error_wrap(&err, "%s: ", path);
			break;
		}
	}
	json_decref(all);
	return err;
}

struct ash_error simulate_load(struct simulate *s, const char *path)
{
	struct ash_conf conf = {.lists = lists,
				.nested = "also",
				.unique = "describe further server groups with `also = sds=N ...`"};
	struct ash_error err = ash_conf_read(&conf, path);

	if (!ash_failed(&err))
		err = conf.text[strspn(conf.text, " \t\r\n")] == '{' ? load_json(&conf, path)
								     : load_ini(&conf, path);
	if (!ash_failed(&err) && !conf.count)
		err = ash_error_make(ASH_E_USAGE, "%s contains no settings", path);
	for (size_t i = 0; i < conf.count && !ash_failed(&err); i++) {
		err = simulate_set(s, conf.entry[i].key, conf.entry[i].value);
		if (ash_failed(&err))
			ash_error_wrap(&err, "%s: ", path);
	}
	ash_conf_done(&conf);
	return err;
}

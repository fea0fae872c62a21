// SPDX-License-Identifier: MIT
/* Converts and checks the value of one option. */
#include <string.h>
#include <strings.h>

#include "cli/core/cli.h"
#include "common/base/name.h"
#include "common/base/units.h"
#include "common/base/uuid.h"

#define MIB (1ULL << 20)

static struct ash_error bad_value(const struct cli_opt *o, const char *text, const char *why)
{
	return ash_error_make(ASH_E_USAGE, "--%s %.100s %s", o->name, *text ? text : "\"\"", why);
}

int cli_word_index(const char *words, const char *text, size_t length)
{
	for (int i = 0; words; i++) {
		size_t n = strcspn(words, "|");

		if (n == length && !strncasecmp(words, text, n))
			return i;
		words = words[n] ? words + n + 1 : NULL;
	}
	return -1;
}

static struct ash_error parse_choice(const struct cli_opt *o, const char *text, struct cli_value *v)
{
	int index = cli_word_index(o->choices, text, strlen(text));
	char list[200] = "";
	size_t at = 0;

	v->number = (uint64_t)index;
	if (index >= 0)
		return ash_error_ok();
	for (const char *c = o->choices; *c && at < sizeof(list);) {
		size_t n = strcspn(c, "|");
		const char *separator = c[n] ? ", " : " or ";

		at += (size_t)snprintf(list + at, sizeof(list) - at, "%s%.*s", at ? separator : "",
				       (int)n, c);
		c += n + (c[n] != '\0');
	}
	return ash_error_make(ASH_E_USAGE, "--%s %.100s: expected %s", o->name, text, list);
}

static enum ash_unit unit_of(const struct cli_opt *o)
{
	static const enum ash_unit durations[] = {ASH_UNIT_US, ASH_UNIT_MS, ASH_UNIT_SECONDS,
						  ASH_UNIT_DAYS};
	int duration = o->arg ? cli_word_index("US|MS|SECONDS|DAYS", o->arg, strlen(o->arg)) : -1;

	if (o->type == CLI_SIZE)
		return ASH_UNIT_BYTES;
	if (o->type == CLI_RATE)
		return ASH_UNIT_RATE;
	if (o->type == CLI_PERCENT)
		return ASH_UNIT_PERCENT;
	return duration < 0 ? ASH_UNIT_COUNT : durations[duration];
}

static struct ash_error check_range(const struct cli_opt *o, const char *text, uint64_t value)
{
	char max[ASH_QUANTITY_TEXT];

	/* A valid percentage above o->max is left to the MDM: that is a refusal, not a usage error.
	 */
	if (o->type == CLI_PERCENT && value > 100)
		return ash_error_make(ASH_E_USAGE, "--%s %.100s is out of range: 0%% to %u%%",
				      o->name, text, o->max ? (unsigned)o->max : 100);
	if (o->type != CLI_NUMBER || (value >= o->min && (!o->max || value <= o->max)))
		return ash_error_ok();
	return ash_error_make(ASH_E_USAGE, "--%s %.100s is out of range: %llu to %s", o->name, text,
			      (unsigned long long)o->min,
			      ash_quantity_format(o->max ? o->max : UINT64_MAX, unit_of(o), max));
}

static struct ash_error parse_quantity(const struct cli_opt *o, const char *text,
				       struct cli_value *v)
{
	char shown[ASH_QUANTITY_TEXT];
	struct ash_quantity q;
	struct ash_error err;

	if (ash_quantity_parse(text + (o->relative && *text == '+'), unit_of(o), &q))
		return bad_value(o, text, q.why);
	/* 1.1G is no exact size anyway, and volumes are sized in MiB. */
	if (o->type == CLI_SIZE && q.rounded && q.value > MIB)
		q.value = (q.value + MIB - 1) / MIB * MIB;
	v->number = q.value;
	err = check_range(o, text, q.value);
	if (!ash_failed(&err) && (q.rounded || q.ambiguous))
		fprintf(stderr, "ashlar: note: --%s %s %s %s\n", o->name, text,
			q.rounded && o->type != CLI_RATE ? "rounded up to" : "read as",
			ash_quantity_format(q.value, unit_of(o), shown));
	return err;
}

struct ash_error cli_value_parse(const struct cli_opt *o, const char *text, struct cli_value *v)
{
	if (!*text)
		return bad_value(o, text, "is empty");
	switch (o->type) {
	case CLI_NAME:
		if (ash_name_check(o->name, text).code)
			return bad_value(
				o, text,
				"is not a valid name; use 1 to 63 characters of A-Z a-z 0-9 . _ -, starting with a letter or digit");
		break;
	case CLI_SIZE:
	case CLI_RATE:
	case CLI_PERCENT:
	case CLI_NUMBER:
		return parse_quantity(o, text, v);
	case CLI_GUID:
		if (ash_uuid_parse(text, v->guid) || ash_uuid_is_zero(v->guid))
			return bad_value(
				o, text,
				"is not a GUID; example: 6ba7b810-9dad-41d1-80b4-00c04fd430c8");
		break;
	case CLI_CHOICE:
		return parse_choice(o, text, v);
	case CLI_TEXT:
	case CLI_FLAG:
	case CLI_ABSENT:
		break;
	}
	return ash_error_ok();
}

// SPDX-License-Identifier: MIT
/* Converts and checks the value of one option. */
#include <string.h>
#include <strings.h>
#include <time.h>

#include "cli/core/cli.h"
#include "common/base/name.h"
#include "common/base/units.h"
#include "common/base/user_name.h"
#include "common/base/uuid.h"

#define MIB (1ULL << 20)
#define DAY_S 86400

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

int cli_switch_value(const char *text)
{
	int index = cli_word_index("off|on|no|yes|false|true", text, strlen(text));

	return index < 0 ? -1 : index % 2;
}

static struct ash_error parse_choice(const struct cli_opt *o, const char *text, struct cli_value *v)
{
	int index = strcmp(o->choices, CLI_SWITCH) != 0
			    ? cli_word_index(o->choices, text, strlen(text))
			    : cli_switch_value(text);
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

/* 2026-12-31, 2026-12-31T18:30 or "2026-12-31 18:30:00", in UTC or with an offset. */
static bool read_time(const char *text, bool end_of_day, uint64_t *ret_unix_s)
{
	struct tm tm = {0}, normal;
	const char *rest = strptime(text, "%Y-%m-%d", &tm), *more;
	long extra_s = rest && !*rest && end_of_day ? DAY_S - 1 : 0;
	time_t unix_s;

	if (rest && (*rest == 'T' || *rest == ' '))
		rest = strptime(rest + 1, "%H:%M", &tm);
	if (rest && (more = strptime(rest, ":%S", &tm)))
		rest = more;
	if (rest && *rest)
		rest = strptime(rest, "%z", &tm);
	normal = tm;
	unix_s = timegm(&normal) - tm.tm_gmtoff + extra_s;
	*ret_unix_s = (uint64_t)unix_s;
	return rest && !*rest && unix_s >= 0 && normal.tm_mday == tm.tm_mday;
}

static struct ash_error parse_time(const struct cli_opt *o, const char *text, struct cli_value *v)
{
	uint64_t now = (uint64_t)time(NULL);
	struct ash_quantity q;

	if (read_time(text, o->ends, &v->number))
		return ash_error_ok();
	if (o->ends)
		return bad_value(o, text, "is not a date; examples: 2031-12-31, 2031-12-31T18:00Z");
	if (ash_quantity_parse(text, ASH_UNIT_SECONDS, &q) || q.unitless || q.capital_m)
		return bad_value(o, text,
				 "is not a time; examples: 30m, 2h or 7d (ago), 2026-12-31T18:00Z");
	v->number = q.value < now ? now - q.value : 0;
	return ash_error_ok();
}

static struct ash_error parse_period(const struct cli_opt *o, const char *text, struct cli_value *v)
{
	static const char *const intervals[] = {"1h", "1d", "1w"};
	int named = cli_word_index("hourly|daily|weekly", text, strlen(text));
	bool protects = o->period == CLI_PERIOD_PROTECTION;
	char shown[ASH_QUANTITY_TEXT];
	struct ash_quantity q;
	struct ash_error err;

	if (!strcmp(o->name, "secure-for") && read_time(text, true, &v->number))
		return bad_value(o, text, "is a date; use --secure-until");
	if (ash_quantity_parse(named >= 0 && !protects ? intervals[named] : text, ASH_UNIT_SECONDS,
			       &q))
		return bad_value(o, text, q.why);
	if (protects && q.capital_m)
		return bad_value(o, text,
				 "is ambiguous; write \"min\" for minutes or \"mo\" for months");
	v->number = q.value;
	err = check_range(o, text, q.value);
	if (!ash_failed(&err) && (q.unitless || q.rounded || q.ambiguous))
		fprintf(stderr, "ashlar: %s: --%s %s %s %s\n", q.unitless ? "warning" : "note",
			o->name, text,
			q.unitless  ? "has no unit and means"
			: q.rounded ? "rounded up to"
				    : "read as",
			ash_duration_format(q.value, shown));
	return err;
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
	if (o->or_auto && !strcmp(text, "auto")) {
		v->number = 0;
		return ash_error_ok();
	}
	switch (o->type) {
	case CLI_NAME:
		if ((strcmp(o->name, "user") ? ash_name_check(o->name, text)
					     : ash_user_name_check(text))
			    .code)
			return bad_value(
				o, text,
				"is not a valid name; use 1 to 63 characters of A-Z a-z 0-9 . _ -, starting with a letter or digit");
		break;
	case CLI_SIZE:
	case CLI_RATE:
	case CLI_PERCENT:
	case CLI_NUMBER:
		return o->period ? parse_period(o, text, v) : parse_quantity(o, text, v);
	case CLI_TIME:
		return parse_time(o, text, v);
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

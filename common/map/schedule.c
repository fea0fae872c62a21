// SPDX-License-Identifier: MIT
#include "common/map/schedule.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define HOUR 3600
#define DAY 86400
#define WEEK (7 * (int64_t)DAY)
#define EPOCH_WEEKDAY 4 /* Thursday */
#define ZONE_TEXT_MAX 63
#define RULE_TEXT_MAX 1535
#define CHANGES_MAX 128
#define CHANGE_MAX_S (1ll << 34) /* the year 2514 */

/* "Mm.w.d/time": weekday d of week w (5 = the last) of month m, at the local time before it. */
struct transition {
	int32_t month, week, weekday, time_s;
};

struct zone {
	int32_t standard_s, daylight_s; /* local minus UTC; equal without daylight saving time */
	struct transition begin, end;
	unsigned changes;
	struct {
		int64_t unix_s;
		int32_t offset_s;
	} change[CHANGES_MAX];
};

static bool skip(const char **text, char c)
{
	if (**text != c)
		return false;
	++*text;
	return true;
}

static bool read_number(const char **text, int32_t min, int32_t max, int32_t *ret_number)
{
	const char *start = *text;
	int32_t number = 0;

	while (isdigit((unsigned char)**text) && number <= max)
		number = number * 10 + *(*text)++ - '0';
	*ret_number = number;
	return *text != start && number >= min && number <= max;
}

/* [+-]hh[:mm[:ss]] */
static bool read_time(const char **text, int32_t max_hours, int32_t *ret_s)
{
	bool negative = !skip(text, '+') && skip(text, '-');
	int32_t hours, minutes = 0, seconds = 0;

	if (!read_number(text, 0, max_hours, &hours) ||
	    (skip(text, ':') && !read_number(text, 0, 59, &minutes)) ||
	    (skip(text, ':') && !read_number(text, 0, 59, &seconds)))
		return false;
	*ret_s = (hours * HOUR + minutes * 60 + seconds) * (negative ? -1 : 1);
	return true;
}

/* "CET" or "<+03>" */
static bool skip_abbreviation(const char **text)
{
	const char *start = *text;

	if (skip(text, '<')) {
		*text += strcspn(*text, ">");
		return skip(text, '>');
	}
	while (isalpha((unsigned char)**text))
		++*text;
	return *text - start >= 3;
}

static bool read_transition(const char **text, struct transition *t)
{
	t->time_s = 2 * HOUR;
	return skip(text, ',') && skip(text, 'M') && read_number(text, 1, 12, &t->month) &&
	       skip(text, '.') && read_number(text, 1, 5, &t->week) && skip(text, '.') &&
	       read_number(text, 0, 6, &t->weekday) &&
	       (!skip(text, '/') || read_time(text, 167, &t->time_s));
}

static bool read_signed(const char **text, int64_t max, int64_t *ret_number)
{
	char *end;

	if (!isdigit((unsigned char)(*text)[**text == '-']))
		return false;
	*ret_number = strtoll(*text, &end, 10);
	*text = end;
	return *ret_number >= -max && *ret_number <= max;
}

static bool read_changes(const char *text, struct zone *z)
{
	for (int64_t unix_s, offset_s; *text; z->changes++) {
		if (z->changes == CHANGES_MAX || !skip(&text, ';') ||
		    !read_signed(&text, CHANGE_MAX_S, &unix_s) || !skip(&text, '=') ||
		    !read_signed(&text, DAY, &offset_s) ||
		    (z->changes && unix_s <= z->change[z->changes - 1].unix_s))
			return false;
		z->change[z->changes].unix_s = unix_s;
		z->change[z->changes].offset_s = (int32_t)offset_s;
	}
	return true;
}

static bool parse_zone(const char *rule, struct zone *z)
{
	int32_t west_s;

	*z = (struct zone){0};
	if (!skip_abbreviation(&rule) || !read_time(&rule, 24, &west_s))
		return false;
	z->standard_s = z->daylight_s = -west_s;
	if (!*rule || *rule == ';')
		return read_changes(rule, z);
	west_s -= HOUR;
	if (!skip_abbreviation(&rule) || (*rule != ',' && !read_time(&rule, 24, &west_s)) ||
	    !read_transition(&rule, &z->begin) || !read_transition(&rule, &z->end))
		return false;
	z->daylight_s = -west_s;
	return read_changes(rule, z);
}

static int64_t floor_div(int64_t a, int64_t b)
{
	return a / b - (a % b < 0);
}

/* Days from the epoch to the first of @month, which may be 13. Years start in March here. */
static int64_t first_of_month(int64_t year, int32_t month)
{
	int64_t y = year - (month < 3), m = (month + 9) % 12;

	return 365 * y + y / 4 - y / 100 + y / 400 + (153 * m + 2) / 5 - 719468;
}

static int64_t transition_local_s(const struct transition *t, int64_t year)
{
	int64_t first = first_of_month(year, t->month);
	int64_t day = first + (t->weekday + 14 - (first + EPOCH_WEEKDAY) % 7) % 7 +
		      7 * (int64_t)(t->week - 1);

	if (day >= first_of_month(year, t->month + 1))
		day -= 7;
	return day * DAY + t->time_s;
}

static int32_t yearly_offset_at(const struct zone *z, int64_t unix_s)
{
	int64_t year = 1970 + floor_div(unix_s, 366 * (int64_t)DAY), begin, end;
	bool daylight;

	if (z->daylight_s == z->standard_s)
		return z->standard_s;
	while (first_of_month(year + 1, 1) * DAY <= unix_s)
		year++;
	begin = transition_local_s(&z->begin, year) - z->standard_s;
	end = transition_local_s(&z->end, year) - z->daylight_s;
	daylight = begin < end ? unix_s >= begin && unix_s < end : unix_s >= begin || unix_s < end;
	return daylight ? z->daylight_s : z->standard_s;
}

static int32_t offset_at(const struct zone *z, int64_t unix_s)
{
	for (unsigned i = 0; i + 1 < z->changes; i++)
		if (unix_s >= z->change[i].unix_s && unix_s < z->change[i + 1].unix_s)
			return z->change[i].offset_s;
	return yearly_offset_at(z, unix_s);
}

/* Whether the yearly rule holds from change @i to the next one. */
static bool is_predicted(const struct zone *z, unsigned i)
{
	int64_t end_s = z->change[i + 1].unix_s;

	for (int64_t at_s = z->change[i].unix_s; at_s < end_s; at_s += DAY)
		if (yearly_offset_at(z, at_s) != z->change[i].offset_s)
			return false;
	return yearly_offset_at(z, end_s - 1) == z->change[i].offset_s;
}

bool ash_zone_rule_trim(char *rule, bool all)
{
	struct zone z;

	if (!parse_zone(rule, &z))
		return false;
	for (; z.changes && (all || z.changes == 1 || is_predicted(&z, z.changes - 2)); z.changes--)
		*strrchr(rule, ';') = '\0';
	return true;
}

bool ash_zone_lists_changes(const char *rule)
{
	struct zone z;

	return parse_zone(rule, &z) && z.changes;
}

bool ash_zone_offset(const char *rule, int64_t unix_s, int32_t *ret_offset_s)
{
	struct zone z;

	if (!parse_zone(rule, &z))
		return false;
	*ret_offset_s = offset_at(&z, unix_s);
	return true;
}

/* The first occurrence of a repeated local time; a skipped one by the offset before the change. */
static int64_t to_unix(const struct zone *z, int64_t local_s)
{
	int32_t one = z->changes ? offset_at(z, local_s - DAY) : z->standard_s;
	int32_t other = z->changes ? offset_at(z, local_s + DAY) : z->daylight_s;
	int32_t high = one > other ? one : other, low = one + other - high;

	return local_s - (offset_at(z, local_s - high) == high ? high : low);
}

static bool is_printable(const char *text, size_t max)
{
	size_t length = 0;

	while (isgraph((unsigned char)text[length]))
		length++;
	return !text[length] && length <= max;
}

const char *ash_schedule_check(const Pb__Schedule *schedule, uint64_t interval_s)
{
	struct zone z;

	if (!schedule)
		return NULL;
	if (!is_printable(schedule->zone, ZONE_TEXT_MAX) || !parse_zone(schedule->zone_rule, &z) ||
	    !is_printable(schedule->zone_rule, z.changes ? RULE_TEXT_MAX : ZONE_TEXT_MAX))
		return "the time zone is not valid";
	if (schedule->at_s >= DAY || schedule->weekday > 7)
		return "the time of day or the weekday is not valid";
	if (schedule->weekday && interval_s % WEEK)
		return "a weekday needs an interval of whole weeks";
	if (interval_s % DAY && DAY % interval_s)
		return "a time of day needs an interval of whole days, or one that divides a day";
	return NULL;
}

/* Slot n is at local time phase_s + n * interval_s. */
struct slots {
	struct zone zone;
	int64_t phase_s, interval_s;
};

static int64_t slot_unix_s(const struct slots *s, int64_t n)
{
	return to_unix(&s->zone, s->phase_s + n * s->interval_s);
}

/* Returns the number of the last slot at or before @unix_s. */
static int64_t find_slot(const Pb__Schedule *schedule, uint64_t interval_s, int64_t unix_s,
			 struct slots *s)
{
	int64_t n;

	*s = (struct slots){.interval_s = (int64_t)interval_s};
	if (schedule && parse_zone(schedule->zone_rule, &s->zone)) {
		s->phase_s = schedule->at_s;
		if (schedule->weekday)
			s->phase_s += ((int64_t)schedule->weekday - EPOCH_WEEKDAY) * DAY;
	}
	if (interval_s <= HOUR) {
		s->zone.daylight_s = s->zone.standard_s;
		s->zone.changes = 0;
	}
	n = floor_div(unix_s + s->zone.standard_s - s->phase_s, s->interval_s);
	while (slot_unix_s(s, n + 1) <= unix_s)
		n++;
	while (slot_unix_s(s, n) > unix_s)
		n--;
	return n;
}

uint64_t ash_schedule_last(const Pb__Schedule *schedule, uint64_t interval_s, uint64_t unix_s)
{
	struct slots s;
	int64_t n = find_slot(schedule, interval_s, (int64_t)unix_s, &s), at = slot_unix_s(&s, n);

	return at > 0 ? (uint64_t)at : 0;
}

uint64_t ash_schedule_next(const Pb__Schedule *schedule, uint64_t interval_s, uint64_t unix_s)
{
	struct slots s;
	int64_t n = find_slot(schedule, interval_s, (int64_t)unix_s, &s);

	return (uint64_t)slot_unix_s(&s, n + 1);
}

uint64_t ash_schedule_lifetime(const uint32_t *keep, size_t levels, uint64_t seq)
{
	uint64_t stride = 1;

	for (size_t level = 0; level < levels && stride && seq % stride == 0; level++)
		stride *= keep[level];
	return stride;
}

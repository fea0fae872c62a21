// SPDX-License-Identifier: MIT
#include "common/base/units.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/size.h"

#define SUFFIX_BYTES 16
#define DENOMINATOR_MAX 1000000000000000000ULL
#define SECOND_US 1000000ULL
#define DAY_US (86400 * SECOND_US)
#define MONTH_US (30 * DAY_US)
#define NOT_A_DURATION "is not a duration; examples: 500ms, 90s, 5m, 1h30m, 7d, 2w, 3mo, 1y"

static const struct {
	const char *invalid, *symbol;
	uint64_t us;
} units[] = {
	[ASH_UNIT_COUNT] = {"is not a whole number", "", 0},
	[ASH_UNIT_BYTES] = {"is not a size; examples: 512MiB, 16GiB, 1.5TiB", "", 0},
	[ASH_UNIT_RATE] = {"is not a rate; examples: 50MiB/s (bytes), 10Gbit/s (bits)", "", 0},
	[ASH_UNIT_PERCENT] = {"is not a percentage; example: 25%", "%", 0},
	[ASH_UNIT_US] = {NOT_A_DURATION, " us", 1},
	[ASH_UNIT_MS] = {NOT_A_DURATION, " ms", 1000},
	[ASH_UNIT_SECONDS] = {NOT_A_DURATION, " s", SECOND_US},
	[ASH_UNIT_DAYS] = {NOT_A_DURATION, " d", DAY_US},
};

/* whole + numerator / denominator, and the word after it. Floating point would not be exact. */
struct term {
	uint64_t whole, numerator, denominator;
	char suffix[SUFFIX_BYTES];
};

static int read_term(const char **text, struct term *t)
{
	const char *p = *text + strspn(*text, " \t");
	size_t length;

	*t = (struct term){.denominator = 1};
	if (!isdigit((unsigned char)*p) && *p != '.')
		return -EINVAL;
	for (; isdigit((unsigned char)*p); p++)
		if (__builtin_mul_overflow(t->whole, 10, &t->whole) ||
		    __builtin_add_overflow(t->whole, *p - '0', &t->whole))
			return -ERANGE;
	if (*p == '.') {
		for (p++; isdigit((unsigned char)*p); p++) {
			if (t->denominator == DENOMINATOR_MAX)
				return -EINVAL;
			t->numerator = t->numerator * 10 + (uint64_t)(*p - '0');
			t->denominator *= 10;
		}
		if (t->denominator == 1)
			return -EINVAL;
	}
	p += strspn(p, " \t");
	length = strcspn(p, "0123456789 \t");
	if (length >= sizeof(t->suffix))
		return -EINVAL;
	memcpy(t->suffix, p, length);
	*text = p + length + strspn(p + length, " \t");
	return 0;
}

/* Adds @t times @factor to @q, rounding up. A factor of 0 stands for an unknown suffix. */
static int add_term(const struct term *t, uint64_t factor, struct ash_quantity *q)
{
	unsigned __int128 fraction = (unsigned __int128)t->numerator * factor;
	unsigned __int128 sum = q->value + (unsigned __int128)t->whole * factor +
				(fraction + t->denominator - 1) / t->denominator;

	if (!factor)
		return -EINVAL;
	if (sum > UINT64_MAX)
		return -ERANGE;
	q->rounded |= fraction % t->denominator != 0;
	q->value = (uint64_t)sum;
	return 0;
}

/* @words are separated by '|'; case is ignored. */
static bool is_one_of(const char *word, const char *words)
{
	for (;;) {
		size_t length = strcspn(words, "|");

		if (length == strlen(word) && !strncasecmp(word, words, length))
			return true;
		if (!words[length])
			return false;
		words += length + 1;
	}
}

/* @base to the power that K, M, G, T or P stands for; 0 for any other character. */
static uint64_t prefix_factor(char prefix, uint64_t base)
{
	uint64_t factor = 1;

	for (const char *p = "KMGTP"; *p; p++) {
		factor *= base;
		if (*p == toupper((unsigned char)prefix))
			return factor;
	}
	return 0;
}

static int parse_size(const struct term *t, struct ash_quantity *q)
{
	if (is_one_of(t->suffix, "|B|byte|bytes"))
		return t->numerator ? -EINVAL : add_term(t, 1, q);
	if (!is_one_of(t->suffix + 1, "|i|B|iB"))
		return -EINVAL;
	q->ambiguous |= is_one_of(t->suffix + 1, "B");
	return add_term(t, prefix_factor(t->suffix[0], 1024), q);
}

static int parse_rate(struct term *t, struct ash_quantity *q)
{
	char *slash = strchr(t->suffix, '/'), *rest = t->suffix + 1;
	char prefix = t->suffix[0];

	if (slash) {
		if (!is_one_of(slash, "/s|/sec"))
			return -EINVAL;
		memset(slash, 0, strlen(slash));
	}
	if (!strcmp(rest, "Bps"))
		rest[1] = '\0';
	/* "50mb/s" and "10GBPS" are written for bytes and for bits alike. */
	if ((slash && islower((unsigned char)prefix) && !strcmp(rest, "b")) || !strcmp(rest, "BPS"))
		return -EINVAL;
	q->ambiguous = prefix && (is_one_of(rest, "|b") || !strcmp(rest, "ib"));
	if (is_one_of(rest, "bit|bits|bps|bE") ||
	    (isupper((unsigned char)prefix) && !strcmp(rest, "b")))
		return add_term(t, prefix_factor(prefix, 1000) / 8, q);
	if (is_one_of(rest, "ibit"))
		return add_term(t, prefix_factor(prefix, 1024) / 8, q);
	return parse_size(t, q);
}

static int parse_count(const struct term *t, struct ash_quantity *q)
{
	int err;

	/* "50.000" is fifty thousand in much of Europe. */
	if (!is_one_of(t->suffix, "|k|M") || (!*t->suffix && t->denominator >= 1000))
		return -EINVAL;
	err = add_term(t, *t->suffix ? prefix_factor(*t->suffix, 1000) : 1, q);
	return q->rounded ? -EINVAL : err;
}

static uint64_t suffix_us(const char *suffix)
{
	static const struct {
		const char *words;
		uint64_t us;
	} suffixes[] = {
		{"us|µs|usec", 1},
		{"ms|msec", 1000},
		{"s|sec|secs|second|seconds", SECOND_US},
		{"m|min|mins|minute|minutes", 60 * SECOND_US},
		{"h|hr|hour|hours", 3600 * SECOND_US},
		{"d|day|days", DAY_US},
		{"w|week|weeks", 7 * DAY_US},
		{"mo|month|months", MONTH_US},
		{"y|yr|year|years", 365 * DAY_US},
	};

	for (size_t i = 0; i < sizeof(suffixes) / sizeof(suffixes[0]); i++)
		if (is_one_of(suffix, suffixes[i].words))
			return suffixes[i].us;
	return 0;
}

static int add_duration(const struct term *t, struct ash_quantity *q)
{
	uint64_t us = suffix_us(t->suffix);

	q->capital_m |= !strcmp(t->suffix, "M");
	q->ambiguous |= q->capital_m || us >= MONTH_US;
	return add_term(t, us, q);
}

/* @t is the first term, @rest holds any others. */
static int parse_duration(struct term *t, const char *rest, uint64_t unit_us,
			  struct ash_quantity *q)
{
	bool bare = !*t->suffix && !*rest;
	int err = bare ? add_term(t, unit_us, q) : add_duration(t, q);

	q->unitless = bare && q->value;
	while (!err && *rest) {
		err = read_term(&rest, t);
		if (!err)
			err = add_duration(t, q);
	}
	q->rounded |= q->value % unit_us != 0;
	q->value = q->value / unit_us + (q->value % unit_us != 0);
	return err;
}

static int parse(const char *text, enum ash_unit unit, struct ash_quantity *q)
{
	struct term t;
	int err = read_term(&text, &t);

	if (err)
		return err;
	if (units[unit].us)
		return parse_duration(&t, text, units[unit].us, q);
	if (*text)
		return -EINVAL;
	switch (unit) {
	case ASH_UNIT_BYTES:
		return parse_size(&t, q);
	case ASH_UNIT_RATE:
		return parse_rate(&t, q);
	case ASH_UNIT_PERCENT:
		/* "0.25" could be a quarter, or a quarter of a percent. */
		if (!is_one_of(t.suffix, "|%") || (!*t.suffix && !t.whole && t.numerator))
			return -EINVAL;
		return add_term(&t, 1, q);
	default:
		return parse_count(&t, q);
	}
}

int ash_quantity_parse(const char *text, enum ash_unit unit, struct ash_quantity *ret)
{
	int err;

	*ret = (struct ash_quantity){0};
	err = parse(text, unit, ret);
	if (!err && unit != ASH_UNIT_COUNT && ret->value > INT64_MAX)
		err = -ERANGE;
	if (err == -ERANGE)
		ret->why = unit == ASH_UNIT_BYTES ? "is too large; sizes must be below 8192PiB"
						  : "is too large";
	else if (err && strchr(text, ','))
		ret->why = "contains a comma; use a decimal point and no thousands separator";
	else if (err)
		ret->why = units[unit].invalid;
	return err;
}

const char *ash_quantity_format(uint64_t value, enum ash_unit unit, char buf[ASH_QUANTITY_TEXT])
{
	double mbit = (double)value * 8 / 1e6;
	char size[16];

	if (unit == ASH_UNIT_BYTES)
		return ash_size_exact(value, buf, ASH_QUANTITY_TEXT);
	if (unit == ASH_UNIT_RATE)
		snprintf(buf, ASH_QUANTITY_TEXT, "%s/s (%.4g %cbit/s)",
			 ash_size_format(value, size, sizeof(size)),
			 mbit < 1000 ? mbit : mbit / 1000, mbit < 1000 ? 'M' : 'G');
	else
		snprintf(buf, ASH_QUANTITY_TEXT, "%llu%s", (unsigned long long)value,
			 units[unit].symbol);
	return buf;
}

const char *ash_duration_format(uint64_t seconds, char buf[ASH_QUANTITY_TEXT])
{
	static const struct {
		const char *word;
		uint64_t seconds;
	} steps[] = {{"day", 86400}, {"hour", 3600}, {"minute", 60}, {"second", 1}};
	size_t at = 0;

	snprintf(buf, ASH_QUANTITY_TEXT, "0 seconds");
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]) && at < ASH_QUANTITY_TEXT; i++) {
		unsigned long long count = seconds / steps[i].seconds;

		seconds %= steps[i].seconds;
		if (count)
			at += (size_t)snprintf(buf + at, ASH_QUANTITY_TEXT - at, "%s%llu %s%s",
					       at ? " " : "", count, steps[i].word,
					       count == 1 ? "" : "s");
	}
	return buf;
}

// SPDX-License-Identifier: MIT
#include "common/base/real_name.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define PREFIX "b64."
#define PREFIX_BYTES (sizeof(PREFIX) - 1)
#define DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
#define LABEL_BYTES 13
#define MALFORMED UINT32_MAX

/* Lists end with a range whose last is 0. */
struct range {
	uint32_t first, last;
};

static const struct range ascii_controls[] = {{0, 0x1f}, {0x7f, 0x7f}, {0}};

/* Also C1 controls, direction marks, line separators, embeddings, overrides and isolates. */
static const struct range controls[] = {
	{0, 0x1f},	  {0x7f, 0x9f}, {0x61c, 0x61c}, {0x200e, 0x200f}, {0x2028, 0x202e},
	{0x2066, 0x2069}, {0},
};

/* Unicode's general category Cf. */
static const struct range formats[] = {
	{0xad, 0xad},	    {0x600, 0x605},	{0x6dd, 0x6dd},
	{0x70f, 0x70f},	    {0x890, 0x891},	{0x8e2, 0x8e2},
	{0x180e, 0x180e},   {0x200b, 0x200f},	{0x2060, 0x206f},
	{0xfeff, 0xfeff},   {0xfff9, 0xfffb},	{0x110bd, 0x110bd},
	{0x110cd, 0x110cd}, {0x13430, 0x1343f}, {0x1bca0, 0x1bca3},
	{0x1d173, 0x1d17a}, {0xe0001, 0xe007f}, {0},
};

static const struct range spaces[] = {
	{0x20, 0x20},	  {0xa0, 0xa0},	    {0x1680, 0x1680}, {0x2000, 0x200a},
	{0x202f, 0x202f}, {0x205f, 0x205f}, {0x3000, 0x3000}, {0},
};

/* ---------------------------------------------------------------- UTF-8 */

/* Reads one code point and advances *@at, which must not be at the end. */
static uint32_t next_point(const char **at)
{
	static const uint32_t least[] = {0, 0x80, 0x800, 0x10000};
	uint32_t point = (unsigned char)*(*at)++;
	unsigned more = (point >= 0xc0) + (point >= 0xe0) + (point >= 0xf0);

	if (!more || point >= 0xf8)
		return point < 0x80 ? point : MALFORMED;
	point &= 0x3fu >> more;
	for (unsigned i = 0; i < more; i++) {
		if ((**at & 0xc0) != 0x80)
			return MALFORMED;
		point = point << 6 | (*(*at)++ & 0x3f);
	}
	if (point < least[more] || point > 0x10ffff || (point >= 0xd800 && point <= 0xdfff))
		return MALFORMED;
	return point;
}

static bool is_among(const struct range *ranges, uint32_t point)
{
	while (ranges->last && (point < ranges->first || point > ranges->last))
		ranges++;
	return ranges->last;
}

static bool is_utf8_without(const char *text, const struct range *ranges)
{
	while (*text) {
		uint32_t point = next_point(&text);

		if (point == MALFORMED || is_among(ranges, point))
			return false;
	}
	return true;
}

bool ash_text_is_printable(const char *text)
{
	return is_utf8_without(text, controls);
}

/* The length of the longest prefix of at most @most bytes that ends with a whole character. */
static int whole_prefix(const char *text, size_t most)
{
	size_t length = strnlen(text, most);

	while (length && (text[length] & 0xc0) == 0x80)
		length--;
	return (int)length;
}

/* ---------------------------------------------------------------- encoding */

bool ash_real_name_is_valid(const char *real)
{
	return *real && strlen(real) <= ASH_REAL_NAME_MAX && is_utf8_without(real, ascii_controls);
}

static bool is_ordinary(const char *name)
{
	return !ash_name_check("", name).code;
}

/* Accepts only the canonical form: no padding, no stray bits, and no NUL in the result. */
static bool from_base64(const char *digits, struct ash_name *ret)
{
	static const char alphabet[] = DIGITS;
	unsigned bits = 0, held = 0;
	size_t length = 0;

	*ret = (struct ash_name){""};
	for (; *digits; digits++) {
		const char *digit = strchr(alphabet, *digits);

		if (!digit || length == ASH_NAME_MAX)
			return false;
		held = held << 6 | (unsigned)(digit - alphabet);
		bits += 6;
		if (bits < 8)
			continue;
		bits -= 8;
		ret->text[length++] = (char)(held >> bits);
		held &= (1u << bits) - 1;
	}
	return bits < 6 && !held && strlen(ret->text) == length;
}

/* Only what ash_name_encode() produces is decoded, which keeps the mapping one-to-one. */
/* NOLINTNEXTLINE(misc-no-recursion): each level is shorter */
static bool decode(const char *stored, struct ash_name *ret_real)
{
	struct ash_name inner;

	return !strncmp(stored, PREFIX, PREFIX_BYTES) &&
	       from_base64(stored + PREFIX_BYTES, ret_real) &&
	       ash_real_name_is_valid(ret_real->text) &&
	       (!is_ordinary(ret_real->text) || decode(ret_real->text, &inner));
}

static struct ash_name copy_of(const char *text)
{
	struct ash_name name;

	snprintf(name.text, sizeof(name.text), "%s", text);
	return name;
}

struct ash_name ash_name_encode(const char *real)
{
	struct ash_name stored = {PREFIX}, inner;
	char *out = stored.text + PREFIX_BYTES;
	unsigned bits = 0, held = 0;

	if (strlen(real) > ASH_REAL_NAME_MAX || (is_ordinary(real) && !decode(real, &inner)))
		return copy_of(real);
	for (; *real; real++) {
		held = (held & 0x3f) << 8 | (unsigned char)*real;
		for (bits += 8; bits >= 6; bits -= 6)
			*out++ = DIGITS[held >> (bits - 6) & 0x3f];
	}
	if (bits)
		*out = DIGITS[held << (6 - bits) & 0x3f];
	return stored;
}

struct ash_name ash_name_decode(const char *stored)
{
	struct ash_name real;

	return decode(stored, &real) ? real : copy_of(stored);
}

/* ---------------------------------------------------------------- display */

/* The command line reads these as ids. */
static bool is_id(const char *text)
{
	return !strncmp(text, "id:", 3) && text[3] && !text[3 + strspn(text + 3, "0123456789")];
}

/* Whether it is blank, an ordinary name or an id, once the spaces at its ends are ignored. */
static bool passes_for_ordinary(const char *real)
{
	const char *first = NULL, *end = NULL;
	struct ash_name trimmed = {""};

	while (*real) {
		const char *at = real;

		if (is_among(spaces, next_point(&real)))
			continue;
		first = first ? first : at;
		end = real;
	}
	if (first)
		memcpy(trimmed.text, first, (size_t)(end - first));
	return !first || is_ordinary(trimmed.text) || is_id(trimmed.text);
}

static bool decode_for_display(const char *stored, struct ash_name *ret_real)
{
	return decode(stored, ret_real) && ash_text_is_printable(ret_real->text) &&
	       is_utf8_without(ret_real->text, formats) && !passes_for_ordinary(ret_real->text);
}

struct ash_name ash_name_display(const char *stored)
{
	struct ash_name real;

	return decode_for_display(stored, &real) ? real : copy_of(stored);
}

bool ash_name_from_display(const char *text, struct ash_name *ret_stored)
{
	struct ash_name real;

	if (is_ordinary(text)) {
		*ret_stored = copy_of(text);
		return true;
	}
	if (!ash_real_name_is_valid(text) || !decode_for_display(ash_name_encode(text).text, &real))
		return false;
	*ret_stored = ash_name_encode(text);
	return true;
}

/* The length of the name that starts at @text. A full stop after it ends the sentence. */
static size_t word_length(const char *text)
{
	size_t length = strspn(text, DIGITS ".");

	while (length && text[length - 1] == '.')
		length--;
	return length;
}

/* In a command, the stored form stays if the real name would need more than a pair of quotes. */
static bool display_word(const char *word, size_t length, bool in_command, struct ash_name *ret)
{
	struct ash_name stored = {""}, real;

	if (length > ASH_NAME_MAX)
		return false;
	memcpy(stored.text, word, length);
	if (!decode_for_display(stored.text, &real) || strchr(real.text, '`') ||
	    (in_command && (*real.text == '-' || strchr(real.text, '\''))))
		return false;
	snprintf(ret->text, sizeof(ret->text), in_command ? "'%.44s'" : "%.44s", real.text);
	return true;
}

char *ash_names_display(char *text)
{
	bool in_command = false;
	char *out = text;

	if (!strstr(text, PREFIX))
		return text;
	for (const char *in = text; *in;) {
		size_t length = word_length(in);
		struct ash_name shown;

		in_command ^= *in == '`';
		if (length && display_word(in, length, in_command, &shown)) {
			out = mempcpy(out, shown.text, strlen(shown.text));
		} else {
			length += !length;
			out = (char *)memmove(out, in, length) + length;
		}
		in += length;
	}
	*out = '\0';
	return text;
}

/* ---------------------------------------------------------------- derived names */

bool ash_name_derive(const char *stem, const char *label, const char *suffix,
		     char ret_stored[ASH_NAME_MAX + 1])
{
	struct ash_name first = ash_name_decode(stem), second = ash_name_decode(label ? label : "");
	int label_bytes = whole_prefix(second.text, LABEL_BYTES), stem_bytes;
	size_t rest = (label ? 1 + (size_t)label_bytes : 0) + strlen(suffix);
	char real[2 * ASH_NAME_MAX + ASH_REAL_NAME_MAX];

	if ((!strcmp(first.text, stem) && (!label || !strcmp(second.text, label))) ||
	    rest >= ASH_REAL_NAME_MAX)
		return false;
	stem_bytes = whole_prefix(first.text, ASH_REAL_NAME_MAX - rest);
	snprintf(real, sizeof(real), "%.*s%s%.*s%s", stem_bytes, first.text, label ? "-" : "",
		 label_bytes, second.text, suffix);
	if (!stem_bytes || !ash_real_name_is_valid(real))
		return false;
	memcpy(ret_stored, ash_name_encode(real).text, ASH_NAME_MAX + 1);
	return true;
}

/* SPDX-License-Identifier: MIT */
/*
 * Real names. The REST APIs accept names that common/base/name.h does not, such as "SQL Data 01".
 * The cluster stores those as "b64." followed by their base64url form. The mapping is one-to-one.
 */
#ifndef ASHLAR_COMMON_BASE_REAL_NAME_H
#define ASHLAR_COMMON_BASE_REAL_NAME_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/name.h"

/* The most bytes whose encoding fits into ASH_NAME_MAX. */
#define ASH_REAL_NAME_MAX 44

struct ash_name {
	char text[ASH_NAME_MAX + 1];
};

/* UTF-8 without control characters, including those of Unicode that reorder text. */
bool ash_text_is_printable(const char *text);

/* 1 to ASH_REAL_NAME_MAX bytes of UTF-8 without ASCII control characters. */
bool ash_real_name_is_valid(const char *real);
/* The stored form of @real, which must be valid or an ordinary name. */
struct ash_name ash_name_encode(const char *real);
/* The real name, exactly; for programs. A name that is not encoded is returned as it is. */
struct ash_name ash_name_decode(const char *stored);

/*
 * The name to show to people: the real one, unless that has invisible characters or would pass for
 * an ordinary name, like "db ". Those stay in their stored form.
 */
struct ash_name ash_name_display(const char *stored);
/* Takes a stored name or its display name. False if @text is neither. */
bool ash_name_from_display(const char *text, struct ash_name *ret_stored);
/*
 * Replaces the stored names in a message by their display names, in place; the text never grows.
 * Between backticks they are quoted for the shell. Returns @text.
 */
char *ash_names_display(char *text);

/*
 * The stored form of "STEM-LABEL" + @suffix, made of the real names of @stem and @label, which are
 * shortened as needed. @label may be NULL. False if neither is encoded, or @suffix leaves no room.
 */
bool ash_name_derive(const char *stem, const char *label, const char *suffix,
		     char ret_stored[ASH_NAME_MAX + 1]);

#endif

/* SPDX-License-Identifier: MIT */
/* The variables of ASHLAR-MIB at one moment, independent of the SNMP library. */
#ifndef ASHLAR_GATEWAY_SNMP_VALUES_H
#define ASHLAR_GATEWAY_SNMP_VALUES_H

#include <stddef.h>
#include <stdint.h>

#define SNMP_PATH_MAX 6

enum snmp_type { SNMP_INTEGER, SNMP_GAUGE, SNMP_NUMBER64, SNMP_TEXT };

/* Subidentifiers below the MIB's root. */
struct snmp_path {
	uint32_t at[SNMP_PATH_MAX];
	size_t length;
};

struct snmp_value {
	struct snmp_path path;
	enum snmp_type type;
	uint64_t number;
	char *text;
};

/* Zeroed memory is an empty list. */
struct snmp_values {
	struct snmp_value *list;
	size_t count, room;
};

/* Appends columns to a table row or a group of scalars. @path.at[@column] is the next number. */
struct snmp_row {
	struct snmp_values *values;
	struct snmp_path path;
	size_t column;
};

/* Each appends a column. A gauge saturates, and a text is cut to 255 bytes. */
void snmp_put_integer(struct snmp_row *row, unsigned value);
void snmp_put_gauge(struct snmp_row *row, uint64_t value);
void snmp_put_number64(struct snmp_row *row, uint64_t value);
void snmp_put_text(struct snmp_row *row, const char *text);
/* Leaves out columns whose values are not known. */
void snmp_skip(struct snmp_row *row, unsigned columns);

void snmp_values_sort(struct snmp_values *values);
void snmp_values_done(struct snmp_values *values);

#endif

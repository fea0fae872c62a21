// SPDX-License-Identifier: MIT
#include "gateway/snmp/values.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/real_name.h"

#define TEXT_BYTES 255

static struct snmp_value *put(struct snmp_row *row, enum snmp_type type, uint64_t number)
{
	struct snmp_values *v = row->values;

	if (v->count == v->room) {
		v->room = v->room ? 2 * v->room : 8;
		v->list = ash_xrealloc(v->list, v->room * sizeof(*v->list));
	}
	v->list[v->count] = (struct snmp_value){.path = row->path, .type = type, .number = number};
	snmp_skip(row, 1);
	return &v->list[v->count++];
}

void snmp_put_integer(struct snmp_row *row, unsigned value)
{
	put(row, SNMP_INTEGER, value);
}

void snmp_put_gauge(struct snmp_row *row, uint64_t value)
{
	put(row, SNMP_GAUGE, value < UINT32_MAX ? value : UINT32_MAX);
}

void snmp_put_number64(struct snmp_row *row, uint64_t value)
{
	put(row, SNMP_NUMBER64, value);
}

void snmp_put_text(struct snmp_row *row, const char *text)
{
	char *copy = ash_names_display(ash_xstrdup(text));
	size_t length = strnlen(copy, TEXT_BYTES);

	while (length && (copy[length] & 0xc0) == 0x80) /* inside a UTF-8 sequence */
		length--;
	copy[length] = '\0';
	put(row, SNMP_TEXT, 0)->text = copy;
}

void snmp_skip(struct snmp_row *row, unsigned columns)
{
	row->path.at[row->column] += columns;
}

static int by_path(const void *a, const void *b)
{
	const struct snmp_path *x = a, *y = b;

	for (size_t i = 0; i < x->length && i < y->length; i++)
		if (x->at[i] != y->at[i])
			return x->at[i] < y->at[i] ? -1 : 1;
	return (x->length > y->length) - (x->length < y->length);
}

void snmp_values_sort(struct snmp_values *values)
{
	if (values->count)
		qsort(values->list, values->count, sizeof(*values->list), by_path);
}

void snmp_values_done(struct snmp_values *values)
{
	for (size_t i = 0; i < values->count; i++)
		free(values->list[i].text);
	free(values->list);
	*values = (struct snmp_values){0};
}

// SPDX-License-Identifier: MIT
#include "gateway/console_api/pb_json.h"

#include <inttypes.h>
#include <sodium.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/size.h"

#define EXACT_MAX ((1ull << 53) - 1)
#define DEPTH_MAX 16

enum kind { U32, I32, U64, I64, BOOLEAN, ENUM, TEXT, BYTES, MESSAGE, REAL32, REAL64 };

static const struct {
	enum kind kind;
	size_t bytes;
} types[] = {
	[PROTOBUF_C_TYPE_INT32] = {I32, 4},
	[PROTOBUF_C_TYPE_SINT32] = {I32, 4},
	[PROTOBUF_C_TYPE_SFIXED32] = {I32, 4},
	[PROTOBUF_C_TYPE_INT64] = {I64, 8},
	[PROTOBUF_C_TYPE_SINT64] = {I64, 8},
	[PROTOBUF_C_TYPE_SFIXED64] = {I64, 8},
	[PROTOBUF_C_TYPE_UINT32] = {U32, 4},
	[PROTOBUF_C_TYPE_FIXED32] = {U32, 4},
	[PROTOBUF_C_TYPE_UINT64] = {U64, 8},
	[PROTOBUF_C_TYPE_FIXED64] = {U64, 8},
	[PROTOBUF_C_TYPE_FLOAT] = {REAL32, 4},
	[PROTOBUF_C_TYPE_DOUBLE] = {REAL64, 8},
	[PROTOBUF_C_TYPE_BOOL] = {BOOLEAN, sizeof(protobuf_c_boolean)},
	[PROTOBUF_C_TYPE_ENUM] = {ENUM, sizeof(int)},
	[PROTOBUF_C_TYPE_STRING] = {TEXT, sizeof(char *)},
	[PROTOBUF_C_TYPE_BYTES] = {BYTES, sizeof(ProtobufCBinaryData)},
	[PROTOBUF_C_TYPE_MESSAGE] = {MESSAGE, sizeof(void *)},
};

static void *member(const void *message, unsigned offset)
{
	return (char *)message + offset;
}

/* ---------------------------------------------------------------- output */

static void write_text(FILE *out, const char *text)
{
	json_auto_t *valid = json_string(text);

	fputc('"', out);
	for (const unsigned char *c = (const unsigned char *)text; *c; c++) {
		if (*c < ' ' || *c == '"' || *c == '\\')
			fprintf(out, "\\u%04x", *c);
		else
			fputc(valid || *c < 0x80 ? *c : '?', out);
	}
	fputc('"', out);
}

static void write_integer(FILE *out, bool negative, uint64_t magnitude)
{
	const char *quote = magnitude > EXACT_MAX ? "\"" : "";

	fprintf(out, "%s%s%" PRIu64 "%s", quote, negative ? "-" : "", magnitude, quote);
}

static void write_signed(FILE *out, int64_t value)
{
	write_integer(out, value < 0, value < 0 ? -(uint64_t)value : (uint64_t)value);
}

static void write_enum(FILE *out, const ProtobufCEnumDescriptor *type, int value)
{
	const ProtobufCEnumValue *known = protobuf_c_enum_descriptor_get_value(type, value);

	if (known)
		fprintf(out, "\"%s\"", known->name);
	else
		fprintf(out, "\"%d\"", value);
}

static void write_bytes(FILE *out, const ProtobufCBinaryData *bytes)
{
	fputc('"', out);
	for (size_t i = 0; i < bytes->len; i++)
		fprintf(out, "%02x", bytes->data[i]);
	fputc('"', out);
}

static void write_real(FILE *out, double value)
{
	if (__builtin_isfinite(value))
		fprintf(out, "%.17g", value);
	else
		fputs("null", out);
}

/* NOLINTBEGIN(misc-no-recursion): as deep as the message, which its decoder has bounded */
static void write_value(FILE *out, const ProtobufCFieldDescriptor *f, const void *at)
{
	switch (types[f->type].kind) {
	case U32:
		return write_integer(out, false, *(const uint32_t *)at);
	case U64:
		return write_integer(out, false, *(const uint64_t *)at);
	case I32:
		return write_signed(out, *(const int32_t *)at);
	case I64:
		return write_signed(out, *(const int64_t *)at);
	case REAL32:
		return write_real(out, *(const float *)at);
	case REAL64:
		return write_real(out, *(const double *)at);
	case BOOLEAN:
		return (void)fputs(*(const protobuf_c_boolean *)at ? "true" : "false", out);
	case ENUM:
		return write_enum(out, f->descriptor, *(const int *)at);
	case TEXT:
		return write_text(out, *(char *const *)at ? *(char *const *)at : "");
	case BYTES:
		return write_bytes(out, at);
	case MESSAGE:
		return gw_pb_write(out, *(void *const *)at);
	}
}

void gw_pb_write_field(FILE *out, const void *message, const ProtobufCFieldDescriptor *field)
{
	const void *at = member(message, field->offset);

	if (field->label != PROTOBUF_C_LABEL_REPEATED)
		return write_value(out, field, at);
	fputc('[', out);
	for (size_t i = 0; i < *(size_t *)member(message, field->quantifier_offset); i++) {
		fputs(i ? "," : "", out);
		write_value(out, field, *(char *const *)at + i * types[field->type].bytes);
	}
	fputc(']', out);
}

void gw_pb_write(FILE *out, const void *message)
{
	const ProtobufCMessage *m = message;
	size_t written = 0;

	if (!m)
		return (void)fputs("null", out);
	fputc('{', out);
	for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];

		if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) &&
		    *(uint32_t *)member(m, f->quantifier_offset) != f->id)
			continue;
		fprintf(out, "%s\"%s\":", written++ ? "," : "", f->name);
		gw_pb_write_field(out, m, f);
	}
	fputc('}', out);
}

/* ---------------------------------------------------------------- input */

static bool refuse(const ProtobufCFieldDescriptor *f, const char *why, struct ash_error *ret_err)
{
	*ret_err = ash_error_make(ASH_E_INVALID, "%s %s", f->name, why);
	return false;
}

static bool read_integer(enum kind kind, const json_t *json, void *at)
{
	json_int_t value = json_integer_value(json);

	if (kind == U64 && json_is_string(json))
		return !ash_u64_parse(json_string_value(json), 0, UINT64_MAX, at);
	if (!json_is_integer(json) || (value < 0 && (kind == U32 || kind == U64)))
		return false;
	if (kind == U64 || kind == I64) {
		*(int64_t *)at = value;
		return true;
	}
	*(uint32_t *)at = (uint32_t)value;
	return kind == U32 ? value <= UINT32_MAX : value >= INT32_MIN && value <= INT32_MAX;
}

static bool read_enum(const ProtobufCEnumDescriptor *type, const char *name, int *ret_value)
{
	const ProtobufCEnumValue *known =
		name ? protobuf_c_enum_descriptor_get_value_by_name(type, name) : NULL;

	if (known)
		*ret_value = known->value;
	return known;
}

static bool read_bytes(const char *hex, ProtobufCBinaryData *bytes)
{
	if (!hex)
		return false;
	bytes->data = ash_xcalloc(strlen(hex) / 2 + 1, 1);
	return !sodium_hex2bin(bytes->data, strlen(hex) / 2, hex, strlen(hex), NULL, &bytes->len,
			       NULL);
}

static void *read_message(const ProtobufCMessageDescriptor *type, json_t *json, unsigned depth,
			  struct ash_error *ret_err);

static bool read_value(const ProtobufCFieldDescriptor *f, json_t *json, void *at, unsigned depth,
		       struct ash_error *ret_err)
{
	const char *text = json_string_value(json);

	switch (types[f->type].kind) {
	case U32:
	case I32:
	case U64:
	case I64:
		return read_integer(types[f->type].kind, json, at) ||
		       refuse(f, "is not a whole number, or is out of range", ret_err);
	case REAL32:
	case REAL64:
		return refuse(f, "cannot be set", ret_err);
	case BOOLEAN:
		*(protobuf_c_boolean *)at = json_is_true(json);
		return json_is_boolean(json) || refuse(f, "must be true or false", ret_err);
	case ENUM:
		return read_enum(f->descriptor, text, at) || refuse(f, "is unknown", ret_err);
	case TEXT:
		*(char **)at = text ? ash_xstrdup(text) : NULL;
		return text || refuse(f, "must be a string", ret_err);
	case BYTES:
		return read_bytes(text, at) || refuse(f, "must be hexadecimal", ret_err);
	case MESSAGE:
		*(void **)at = read_message(f->descriptor, json, depth + 1, ret_err);
		return *(void **)at;
	}
	return false;
}

/* After a failure, too, the message can be freed. */
static bool read_field(void *message, const ProtobufCFieldDescriptor *f, json_t *json,
		       unsigned depth, struct ash_error *ret_err)
{
	void *at = member(message, f->offset), *quantifier = member(message, f->quantifier_offset);
	size_t *count = quantifier;

	if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
		if (*(uint32_t *)quantifier)
			return refuse(f, "excludes another member that is given", ret_err);
		*(uint32_t *)quantifier = f->id;
	}
	if (f->label != PROTOBUF_C_LABEL_REPEATED)
		return read_value(f, json, at, depth, ret_err);
	if (!json_is_array(json))
		return refuse(f, "must be an array", ret_err);
	*(void **)at = ash_xcalloc(json_array_size(json) + 1, types[f->type].bytes);
	while (*count < json_array_size(json)) {
		size_t i = (*count)++;

		if (!read_value(f, json_array_get(json, i), *(char **)at + i * types[f->type].bytes,
				depth, ret_err))
			return false;
	}
	return true;
}

static void *read_message(const ProtobufCMessageDescriptor *type, json_t *json, unsigned depth,
			  struct ash_error *ret_err)
{
	const char *key;
	void *message;
	json_t *value;

	if (!json_is_object(json) || depth > DEPTH_MAX) {
		*ret_err = ash_error_make(ASH_E_INVALID, "%s %s", type->short_name,
					  depth > DEPTH_MAX ? "is nested too deeply"
							    : "must be an object");
		return NULL;
	}
	message = ash_xcalloc(1, type->sizeof_message);
	protobuf_c_message_init(type, message);
	json_object_foreach(json, key, value) {
		const ProtobufCFieldDescriptor *f =
			protobuf_c_message_descriptor_get_field_by_name(type, key);

		if (f && (json_is_null(value) || read_field(message, f, value, depth, ret_err)))
			continue;
		if (!f)
			*ret_err = ash_error_make(ASH_E_INVALID, "%s has no member \"%.60s\"",
						  type->short_name, key);
		protobuf_c_message_free_unpacked(message, NULL);
		return NULL;
	}
	return message;
}
/* NOLINTEND(misc-no-recursion) */

void *gw_pb_read(const ProtobufCMessageDescriptor *type, json_t *json, struct ash_error *ret_err)
{
	return read_message(type, json, 0, ret_err);
}

/* SPDX-License-Identifier: MIT */
/*
 * Fields of protobuf messages by path, such as "budget.slow_s". A path passes through the first
 * element of a repeated message. In a pb.Request it starts at the pb.Command of a pb.Admin, unless
 * it begins with a slash. A leading exclamation mark is skipped.
 *
 * Paths come from tables that ash_attrs_verify() has checked; a wrong one ends the process.
 */
#ifndef ASHLAR_COMMON_ATTR_FIELD_H
#define ASHLAR_COMMON_ATTR_FIELD_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* @message holds the field. It is NULL if a message on the way is absent. */
struct ash_field {
	void *message;
	const ProtobufCFieldDescriptor *type;
};

/* NULL if there is no such field. */
const ProtobufCFieldDescriptor *ash_field_type(const ProtobufCMessageDescriptor *root,
					       const char *path);
struct ash_field ash_field_find(const void *root, const char *path);
/* Allocates the messages on the way. ash_pb_free() of @root frees what these functions add. */
struct ash_field ash_field_make(void *root, const char *path);
/* The flag has_NAME beside a field whose message is present. It has no type if there is none. */
struct ash_field ash_field_flag(struct ash_field field);
/* Whether the first name of @path is @command. */
bool ash_path_starts_at(const char *path, const char *command);
void *ash_message_new(const ProtobufCMessageDescriptor *type);

/* 0 or 1 unless the field is repeated. */
size_t ash_field_count(struct ash_field field);
/* The address of a value. */
void *ash_field_at(struct ash_field field, size_t index);
/* The address at which to store the value, or a further one. */
void *ash_field_add(struct ash_field field);
/* The field's message, which is allocated if it is absent; a further one if it is repeated. */
void *ash_field_add_message(struct ash_field field);
void ash_field_add_text(struct ash_field field, const char *text);
/* False if the field is too narrow. */
bool ash_field_add_number(struct ash_field field, uint64_t value);

/* Unsigned integers, booleans and enums. */
bool ash_field_is_number(const ProtobufCFieldDescriptor *type);
uint64_t ash_field_number(struct ash_field field, size_t index);

#endif

/* SPDX-License-Identifier: MIT */
/*
 * Converts any protobuf message to and from JSON, by its descriptor. Pure; any thread.
 *
 * Members have the names of the fields. Enums are their names and bytes are hexadecimal. Integers
 * that a double cannot hold are decimal strings. Output has every field except the unset members
 * of a oneof; an absent message is null.
 */
#ifndef ASHLAR_GATEWAY_CONSOLE_API_PB_JSON_H
#define ASHLAR_GATEWAY_CONSOLE_API_PB_JSON_H

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>
#include <stdio.h>

#include "common/base/err.h"

/* @message may be NULL. */
void gw_pb_write(FILE *out, const void *message);
void gw_pb_write_field(FILE *out, const void *message, const ProtobufCFieldDescriptor *field);

/*
 * Null members count as absent. Free the result with protobuf_c_message_free_unpacked(). NULL and
 * ASH_E_INVALID for an unknown member, a wrong type or a number out of range.
 */
void *gw_pb_read(const ProtobufCMessageDescriptor *type, json_t *json, struct ash_error *ret_err);

#endif

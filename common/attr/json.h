/* SPDX-License-Identifier: MIT */
/* The values of attributes as JSON: checking input, building requests, and showing objects. */
#ifndef ASHLAR_COMMON_ATTR_JSON_H
#define ASHLAR_COMMON_ATTR_JSON_H

#include <jansson.h>

#include "common/attr/attr.h"
#include "common/attr/field.h"
#include "common/base/gate.h"
#include "proto/mgmt/ashlar.pb-c.h"

/* @field is like "rebuild.policy" or "sites[1]". The message of @error continues it. */
struct ash_attr_refusal {
	char field[128];
	struct ash_error error;
};

/**
 * struct ash_attr_context - what input is checked against.
 * @features: the enabled gate bits. A missing one gives ASH_E_UNSUPPORTED.
 * @exists: may be NULL. Whether an id denotes an object of that table; else ASH_E_NOT_FOUND.
 */
struct ash_attr_context {
	struct ash_gate_set features;
	bool (*exists)(void *arg, const char *table, uint64_t id);
	void *arg;
};

/* Checks the names, types and ranges of the members of @values. */
bool ash_attrs_check(const struct ash_attr *attrs, enum ash_attr_use use, json_t *values,
		     const struct ash_attr_context *context, struct ash_attr_refusal *ret_refusal);
/* False if @attr has an only_with that the choice in @values is not among. */
bool ash_attr_applies(const struct ash_attr *attrs, const struct ash_attr *attr,
		      const json_t *values);

/*
 * Stores checked @values in @request. With a @command, such as "pool_set", only those whose path
 * starts there. False if a number is too large for its field.
 */
bool ash_attrs_write(const struct ash_attr *attrs, enum ash_attr_use use, const json_t *values,
		     const char *command, Pb__Request *request,
		     struct ash_attr_refusal *ret_refusal);
/* Names the defaults that ash_attrs_write() has filled in, if the MDM can replace them. */
void ash_attrs_mark_defaults(const struct ash_attr *attrs, enum ash_attr_use use,
			     const json_t *values, uint64_t features, Pb__Request *request);
/* A copy of @values, with those of @stored that the MDM would reset together with a given one. */
json_t *ash_attrs_complete(const struct ash_attr *attrs, const json_t *values, const void *stored);
/* Names those copies in the command's field "unchanged", so that they undo no concurrent change. */
void ash_attrs_mark_copies(const struct ash_attr *attrs, const json_t *values, uint64_t features,
			   Pb__Request *request);

/* Never NULL. Either message may be NULL; what has no value is JSON null. */
json_t *ash_attr_read(const struct ash_attr *attr, const void *stored, const void *reported);
/* An object with every attribute that is not write-only. */
json_t *ash_attrs_read(const struct ash_attr *attrs, const void *stored, const void *reported);
/* Null without a default. */
json_t *ash_attr_default(const struct ash_attr *attr);

/* Null for 0. */
json_t *ash_json_id(uint64_t id);
/* 0 unless @text is an id. Accepts NULL. */
uint64_t ash_id_parse(const char *text);
/* Never NULL: bytes of a text that is not UTF-8 become question marks. */
json_t *ash_json_text(const char *text);

#endif

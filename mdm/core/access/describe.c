// SPDX-License-Identifier: MIT
/* Renders any command as text by reflection, so that new commands are audited without new code. */
#include <arpa/inet.h>
#include <stdarg.h>
#include <stdio.h>

#include "common/base/uuid.h"
#include "common/map/backups/backup.h"
#include "mdm/core/access/access.h"
#include "mdm/core/state/targets/targets.h"

/* Field names, each between spaces. */
#define OBJECT_FIELDS                                                                                      \
	" id domain fault_set sds device pool volume sdc from_sdc mapping source policy host_group nodes " \
	"add_exceptions remove_exceptions class_id default_class "
#define INTERNAL_FIELDS                                                                            \
	" op unix_s at_once request generation previous_role ended authorities before plan hold actor "

struct writer {
	const struct mdm_state *st;
	char *text;
	size_t at, room;
};

static __attribute__((format(printf, 2, 3))) void put(struct writer *w, const char *fmt, ...)
{
	va_list ap;

	if (w->at >= w->room)
		return;
	va_start(ap, fmt);
	w->at += (size_t)vsnprintf(w->text + w->at, w->room - w->at, fmt, ap);
	va_end(ap);
}

static bool is_among(const char *names, const char *name)
{
	char word[64];

	snprintf(word, sizeof(word), " %s ", name);
	return strstr(names, word);
}

static bool put_object(struct writer *w, const char *prefix, const char *field, uint64_t id)
{
	const Pb__Mapping *m = mdm_mapping(w->st, id);

	if (mdm_host_group(w->st, id)) {
		put(w, "host_group=%s ", mdm_host_group(w->st, id)->name);
		return true;
	}
	if (m) {
		put(w, "volume=%s sdc=%s ", mdm_name(w->st, PB__KIND__KIND_VOLUME, m->volume),
		    mdm_name(w->st, PB__KIND__KIND_SDC, m->sdc));
		return true;
	}
	for (int kind = 1; kind < MDM_KINDS; kind++) {
		const void *obj = kind == PB__KIND__KIND_MDM ? NULL : mdm_find(w->st, kind, id);

		if (!obj || !*mdm_obj_name(kind, obj))
			continue;
		put(w, "%s%s=%s ", prefix, strcmp(field, "id") ? field : mdm_kind_info(kind)->tag,
		    mdm_obj_name(kind, obj));
		return true;
	}
	return false;
}

/* MDM ids come from a counter of their own. */
static bool is_about_mdm(const ProtobufCMessage *m)
{
	return m->descriptor == &pb__mdm_member__descriptor ||
	       (m->descriptor == &pb__cmd_rename__descriptor &&
		((const Pb__CmdRename *)m)->kind == PB__KIND__KIND_MDM);
}

static void put_number(struct writer *w, const char *prefix, const ProtobufCMessage *m,
		       const ProtobufCFieldDescriptor *f, uint64_t value)
{
	const ProtobufCEnumValue *symbol =
		f->type == PROTOBUF_C_TYPE_ENUM
			? protobuf_c_enum_descriptor_get_value(f->descriptor, (int)value)
			: NULL;

	if (f->descriptor == &pb__kind__descriptor || (!value && (!symbol || f->id != 1)))
		return;
	if (symbol)
		put(w, "%s%s=%s ", prefix, f->name, symbol->name);
	else if (f->type == PROTOBUF_C_TYPE_BOOL)
		put(w, "%s%s=true ", prefix, f->name);
	else if (!strcmp(f->name, "role"))
		put(w, "%srole=%s ", prefix, ash_role_name((unsigned)value));
	else if (!strcmp(f->name, "kind"))
		put(w, "%skind=%s ", prefix, ash_identity_kind_name((unsigned)value));
	else if (!is_among(OBJECT_FIELDS, f->name) || is_about_mdm(m) ||
		 !put_object(w, prefix, f->name, value))
		put(w, "%s%s=%llu ", prefix, f->name, (unsigned long long)value);
}

/* Bytes may be secret, so only these two fields appear. */
static void put_bytes(struct writer *w, const char *prefix, const char *field,
		      const ProtobufCBinaryData *value)
{
	char text[MDM_IP_TEXT];

	if (value->len != 16)
		return;
	if (!strcmp(field, "guid"))
		ash_uuid_format(value->data, text);
	else if (strcmp(field, "ip") || !inet_ntop(AF_INET6, value->data, text, sizeof(text)))
		return;
	put(w, "%s%s=%s ", prefix, field, text);
}

static void put_message(struct writer *w, const char *prefix, const ProtobufCMessage *m);

/* NOLINTNEXTLINE(misc-no-recursion): the decoder limits the depth */
static void put_value(struct writer *w, const char *prefix, const ProtobufCMessage *m,
		      const ProtobufCFieldDescriptor *f, const void *values, size_t i)
{
	char nested[80];

	switch (f->type) {
	case PROTOBUF_C_TYPE_UINT64:
		put_number(w, prefix, m, f, ((const uint64_t *)values)[i]);
		break;
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_BOOL:
	case PROTOBUF_C_TYPE_ENUM:
		put_number(w, prefix, m, f, ((const uint32_t *)values)[i]);
		break;
	case PROTOBUF_C_TYPE_STRING:
		if (!strcmp(f->name, "repository") &&
		    ash_backup_check_repository(((char *const *)values)[i]).code)
			break; /* it may have credentials */
		if (((char *const *)values)[i] && *((char *const *)values)[i])
			put(w, "%s%s=%.128s ", prefix, f->name, ((char *const *)values)[i]);
		break;
	case PROTOBUF_C_TYPE_BYTES:
		put_bytes(w, prefix, f->name, &((const ProtobufCBinaryData *)values)[i]);
		break;
	case PROTOBUF_C_TYPE_MESSAGE:
		snprintf(nested, sizeof(nested), "%.40s%.30s.", prefix, f->name);
		put_message(w, m->descriptor == &pb__access_change__descriptor ? "" : nested,
			    ((ProtobufCMessage *const *)values)[i]);
		break;
	default:
		break;
	}
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static void put_message(struct writer *w, const char *prefix, const ProtobufCMessage *m)
{
	if (m && m->descriptor == &pb__password_hash__descriptor) {
		put(w, "password=(set) ");
		return;
	}
	for (unsigned n = 0; m && n < m->descriptor->n_fields; n++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[n];
		const void *value = (const char *)m + f->offset;
		const void *quantifier = (const char *)m + f->quantifier_offset;
		size_t count = 1;

		if (is_among(INTERNAL_FIELDS, f->name))
			continue;
		if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
			count = *(const uint32_t *)quantifier == f->id;
		if (f->label == PROTOBUF_C_LABEL_REPEATED) {
			count = *(const size_t *)quantifier;
			value = *(void *const *)value;
		}
		for (size_t i = 0; i < count && w->at < w->room; i++)
			put_value(w, prefix, m, f, value, i);
	}
}

void access_describe(const struct mdm_state *st, const ProtobufCMessage *m, char *text, size_t room)
{
	struct writer w = {.st = st, .text = text, .room = room};

	put_message(&w, "", m);
	if (w.at >= room)
		memcpy(text + room - sizeof("..."), "...", sizeof("..."));
	else
		text[w.at ? w.at - 1 : 0] = '\0';
}

char *access_escape(const char *text, char *buf, size_t room)
{
	size_t at = 0;

	for (const unsigned char *c = (const unsigned char *)text; *c && at + 1 < room; c++)
		if (*c >= ' ' && *c <= '~' && *c != '\\')
			buf[at++] = (char)*c;
		else if (at + 4 < room)
			at += (size_t)snprintf(buf + at, room - at, "\\x%02x", *c);
		else
			break;
	buf[at] = '\0';
	return buf;
}

char *access_actor(const struct mdm_principal *p, char buf[ACCESS_ACTOR_TEXT])
{
	char text[ACCESS_ACTOR_TEXT];

	if (p->kind && *p->name)
		snprintf(text, sizeof(text), "%s:%s", ash_identity_kind_name(p->kind), p->name);
	else
		snprintf(text, sizeof(text), "an operator%s%s", *p->source ? " at " : "",
			 p->source);
	return access_escape(text, buf, ACCESS_ACTOR_TEXT);
}

// SPDX-License-Identifier: MIT
/*
 * The gateway's conversion between JSON and protobuf. An input is read both as the JSON of a
 * request, and as a packed request or reply, which reaches members that JSON mutations rarely name.
 */
#include <string.h>

#include "common/base/clean.h"
#include "gateway/console_api/pb_json.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "tests/fuzz/fuzz.h"

/* The output must be valid JSON, whatever the message's strings hold. */
static json_t *encode(const void *message)
{
	ash_auto_free char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);
	json_t *json;

	FUZZ_CHECK(out);
	gw_pb_write(out, message);
	FUZZ_CHECK(!fclose(out));
	json = json_loadb(text, bytes, JSON_REJECT_DUPLICATES, NULL);
	FUZZ_CHECK(json);
	return json;
}

/* The MDM must receive exactly the message that the gateway has checked. */
static void check_relayed(const ProtobufCMessage *message)
{
	size_t bytes = protobuf_c_message_get_packed_size(message);
	ash_auto_free uint8_t *packed = ash_xcalloc(bytes + 1, 1);
	json_auto_t *sent = encode(message), *received = NULL;
	ProtobufCMessage *copy;

	FUZZ_CHECK(protobuf_c_message_check(message));
	FUZZ_CHECK(protobuf_c_message_pack(message, packed) == bytes);
	copy = protobuf_c_message_unpack(message->descriptor, NULL, bytes, packed);
	FUZZ_CHECK(copy);
	received = encode(copy);
	FUZZ_CHECK(json_equal(sent, received));
	protobuf_c_message_free_unpacked(copy, NULL);
}

/* With @complete, @json has every member, so an accepted message must encode to it again. */
static void decode(const ProtobufCMessageDescriptor *type, json_t *json, bool complete)
{
	struct ash_error err = ash_error_ok();
	ProtobufCMessage *message = gw_pb_read(type, json, &err);
	json_auto_t *again = NULL;

	FUZZ_CHECK(!message == (err.code == ASH_E_INVALID && err.message[0]));
	if (!message)
		return;
	check_relayed(message);
	again = encode(message);
	FUZZ_CHECK(!complete || json_equal(json, again));
	protobuf_c_message_free_unpacked(message, NULL);
}

static void convert_packed(const ProtobufCMessageDescriptor *type, const uint8_t *data, size_t size)
{
	ProtobufCMessage *message = protobuf_c_message_unpack(type, NULL, size, data);
	json_auto_t *json = message ? encode(message) : NULL;

	if (!message)
		return;
	decode(type, json, true);
	protobuf_c_message_free_unpacked(message, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	json_auto_t *json = json_loadb((const char *)data, size,
				       JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, NULL);

	if (json) {
		decode(&pb__request__descriptor, json, false);
		decode(&pb__security_change__descriptor, json, false);
	}
	convert_packed(&pb__request__descriptor, data, size);
	convert_packed(&pb__reply__descriptor, data, size);
	return 0;
}

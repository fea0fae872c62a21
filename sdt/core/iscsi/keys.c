// SPDX-License-Identifier: MIT
/* The operational keys of a login. The target answers, and offers nothing itself. */
#include "sdt/core/iscsi/iscsi_int.h"

#define LENGTH_MIN 512
#define LENGTH_MAX 0xffffff

/* Keys whose result does not depend on the offer. NULL: it needs no answer here. */
static const struct {
	const char *key, *answer;
} fixed[] = {
	{"InitiatorName", NULL},
	{"InitiatorAlias", NULL},
	{"TargetName", NULL},
	{"SessionType", NULL},
	{"AuthMethod", NULL},
	{"MaxConnections", "1"},
	{"InitialR2T", "Yes"},
	{"MaxOutstandingR2T", "1"},
	{"DefaultTime2Retain", "0"},
	{"DataPDUInOrder", "Yes"},
	{"DataSequenceInOrder", "Yes"},
	{"ErrorRecoveryLevel", "0"},
	{"IFMarker", "No"},
	{"OFMarker", "No"},
	{"IFMarkInt", "Reject"},
	{"OFMarkInt", "Reject"},
	{"TaskReporting", "RFC3720"},
	{"RDMAExtensions", "No"},
};

static bool choose(struct iscsi_conn *c, const char *pair, const char *const words[3], bool *ret_on)
{
	int choice = iscsi_list_choose(strchr(pair, '=') + 1, words);

	iscsi_text_add(&c->reply, pair, "%s", choice < 0 ? "Reject" : words[choice]);
	if (choice >= 0)
		*ret_on = choice;
	return true;
}

static bool parse_length(const char *pair, uint32_t *ret_bytes)
{
	uint32_t bytes;

	if (!iscsi_number_parse(strchr(pair, '=') + 1, &bytes) || bytes < LENGTH_MIN ||
	    bytes > LENGTH_MAX)
		return false;
	*ret_bytes = bytes;
	return true;
}

static bool limit(struct iscsi_conn *c, const char *pair, uint32_t ours, uint32_t *ret_bytes)
{
	if (!parse_length(pair, ret_bytes))
		return false;
	*ret_bytes = MIN(*ret_bytes, ours);
	iscsi_text_add(&c->reply, pair, "%u", *ret_bytes);
	return true;
}

static bool answer_fixed(struct iscsi_conn *c, const char *pair)
{
	const char *answer = strncmp(pair, "CHAP_", 5) == 0 ? NULL : "NotUnderstood";

	for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++)
		if (iscsi_pair_value(pair, fixed[i].key))
			answer = fixed[i].answer;
	if (answer)
		iscsi_text_add(&c->reply, pair, "%s", answer);
	return true;
}

bool iscsi_negotiate(struct iscsi_conn *c, const char *pair)
{
	static const char *const digests[] = {"None", "CRC32C", NULL};
	static const char *const booleans[] = {"No", "Yes", NULL};
	struct iscsi_params *p = &c->params;
	uint32_t seconds;

	if (iscsi_pair_value(pair, "MaxRecvDataSegmentLength"))
		return parse_length(pair, &p->send_segment_bytes);
	if (c->full_feature) {
		iscsi_text_add(&c->reply, pair, "Reject");
		return true;
	}
	if (iscsi_pair_value(pair, "HeaderDigest"))
		return choose(c, pair, digests, &p->header_digest);
	if (iscsi_pair_value(pair, "DataDigest"))
		return choose(c, pair, digests, &p->data_digest);
	if (iscsi_pair_value(pair, "ImmediateData"))
		return choose(c, pair, booleans, &p->immediate_data);
	if (iscsi_pair_value(pair, "MaxBurstLength"))
		return limit(c, pair, ISCSI_BURST_BYTES, &p->burst_bytes);
	if (iscsi_pair_value(pair, "FirstBurstLength"))
		return limit(c, pair, ISCSI_SEGMENT_BYTES, &p->first_burst_bytes);
	if (!iscsi_pair_value(pair, "DefaultTime2Wait"))
		return answer_fixed(c, pair);
	if (!iscsi_number_parse(strchr(pair, '=') + 1, &seconds))
		return false;
	iscsi_text_add(&c->reply, pair, "%u", seconds);
	return true;
}

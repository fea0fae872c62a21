// SPDX-License-Identifier: MIT
/* Network paths, as SDSs and clients report them and as a test measures them. */
#include "common/base/address.h"
#include "common/map/hardware.h"
#include "gateway/v1/resources/storage.h"

#define TRANSPORTS "|tcp|rdma" /* ASH_TRANSPORT_TCP and ASH_TRANSPORT_RDMA */
/* The MDM may take twice this and 10 s, which must stay within the timeout of gw_link_call(). */
#define DURATION_MAX_MS 5000

/* An object is a report with one path. Several processes can report as one SDC. */
static void insert_paths(struct gw_table *table, const Pb__PathReport *report)
{
	for (size_t i = 0; i < report->n_paths; i++) {
		const Pb__Endpoint *at = report->paths[i]->endpoint;
		Pb__PathReport one = PB__PATH_REPORT__INIT;
		char text[ASH_ADDRESS_TEXT];
		uint64_t identity[] = {report->paths[i]->sds, 0, 0, 0}, id;

		if (!at || at->ip.len != 16)
			continue;
		ash_address_text(at->ip.data, at->port, text);
		identity[1] = v1_id_of(text, strlen(text));
		identity[2] = at->transport;
		do {
			id = v1_part_id(report->reporter, identity, sizeof(identity));
			identity[3]++;
		} while (gw_table_find(table, id));
		one.reporter = report->reporter;
		one.age_ms = report->age_ms;
		one.paths = &report->paths[i];
		one.n_paths = 1;
		v1_insert(table, id, &one);
	}
}

static bool load(struct v1_call *c, struct gw_table *table)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	uint64_t before;

	if (!(v1_features(c) & ASH_GATE_MULTIPATH))
		return v1_fail(c, V1_UNSUPPORTED, NULL,
			       "This needs the feature \"multipath\"; run `ashlar system upgrade`");
	query.what = (char *)"paths";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	do {
		const Pb__QueryReply *page;

		if (!v1_send(c, &req))
			return false;
		before = query.after;
		page = c->reply->r_case == PB__REPLY__R_QUERY ? c->reply->query : NULL;
		for (size_t i = 0; page && i < page->n_path_reports; i++) {
			insert_paths(table, page->path_reports[i]);
			query.after = page->path_reports[i]->reporter;
		}
	} while (query.after > before);
	return true;
}

const struct v1_resource v1_path = {V1_VIEW(ash_path_view), .load = load};

/* ---------------------------------------------------------------- tests */

/* clang-format off */
const struct ash_attr v1_network_test_params[] = {
	{"to_sds_id", ASH_ATTR_ID, "Another SDS of its protection domain", .flags = ASH_ATTR_REQUIRED,
	 .refers = "sds"},
	{"transport", ASH_ATTR_CHOICE, "If absent, TCP, and RDMA where both SDSs offer it",
	 .choices = TRANSPORTS},
	{"duration_ms", ASH_ATTR_NUMBER, "Of each bandwidth measurement", ASH_UNIT_MS, .min = 10,
	 .max = DURATION_MAX_MS, ASH_DEFAULT(ASH_NETWORK_TEST_MS)},
	{0},
};

static const struct ash_attr measured[] = {
	{"address", ASH_ATTR_TEXT, "The address of the other SDS"},
	{"transport", ASH_ATTR_CHOICE, "The transport", .choices = TRANSPORTS},
	{"error", ASH_ATTR_TEXT, "Null if the path passed", .flags = ASH_ATTR_NULLABLE,
	 .stored = "error"},
	{"reachable", ASH_ATTR_BOOL, "A connection could be made", .stored = "reachable"},
	{"full_size", ASH_ATTR_BOOL, "Messages longer than a jumbo frame pass both ways",
	 .stored = "full_size"},
	{"mtu", ASH_ATTR_NUMBER, "The path MTU", ASH_UNIT_BYTES, ASH_ATTR_NULLABLE, .stored = "mtu"},
	{"rtt_p50_us", ASH_ATTR_REAL, "Median round-trip time", ASH_UNIT_US, ASH_ATTR_NULLABLE},
	{"rtt_p99_us", ASH_ATTR_REAL, "Its 99th percentile", ASH_UNIT_US, ASH_ATTR_NULLABLE},
	{"bytes_per_s", ASH_ATTR_NUMBER, "In both directions at once", ASH_UNIT_BYTES_PER_S,
	 ASH_ATTR_NULLABLE, .stored = "bytes_per_second"},
	{0},
};

const struct ash_attr v1_network_test_result[] = {
	{"paths", ASH_ATTR_OBJECT, "One for each address and transport", .flags = ASH_ATTR_LIST,
	 .members = measured},
	{0},
};
/* clang-format on */

static json_t *microseconds(uint64_t ns)
{
	return ns ? json_real((double)ns / 1000) : json_null();
}

static bool test_path(struct v1_call *c, Pb__Endpoint *path)
{
	Pb__NetworkTest test = PB__NETWORK_TEST__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	json_t *json;

	test.from = c->object->id;
	test.to = v1_id(c, "to_sds_id");
	test.endpoint = path;
	test.duration_ms = v1_given(c, "duration_ms") ? (uint32_t)v1_number(c, "duration_ms")
						      : ASH_NETWORK_TEST_MS;
	req.r_case = PB__REQUEST__R_NETWORK_TEST;
	req.network_test = &test;
	if (!v1_send(c, &req))
		return false;
	if (c->reply->r_case != PB__REPLY__R_NETWORK_RESULT)
		return v1_fail(c, V1_INTERNAL, NULL, "The MDM's reply has no test result");
	json = ash_attrs_read(measured, c->reply->network_result, NULL);
	gw_set(json, "address", ash_json_address(&path->ip, path->port));
	gw_set_text(json, "transport", ash_transport_text(path->transport));
	gw_set(json, "rtt_p50_us", microseconds(c->reply->network_result->rtt_p50_ns));
	gw_set(json, "rtt_p99_us", microseconds(c->reply->network_result->rtt_p99_ns));
	json_array_append_new(json_object_get(c->result, "paths"), json);
	return true;
}

bool v1_test_network(struct v1_call *c)
{
	const Pb__Sds *to = gw_view_find(c->r->view, GW_KIND(SDS), v1_id(c, "to_sds_id"))->pb;
	int transport = ash_choice_index(TRANSPORTS, v1_text(c, "transport"));
	Pb__Endpoint paths[ASH_NETWORK_PATHS_MAX];
	const Pb__Sds *from = c->object->pb;
	size_t count = ash_network_paths(from, to, transport < 0 ? 0 : (uint32_t)transport, paths);

	if (to == from || to->domain != from->domain)
		return v1_fail(c, V1_INVALID, "to_sds_id",
			       "to_sds_id must be another SDS of the same protection domain");
	if (!count)
		return v1_fail(c, V1_WRONG_STATE, "to_sds_id", "SDS \"%s\" has never registered",
			       to->name);
	gw_set(c->result, "paths", json_array());
	for (size_t i = 0; i < count; i++)
		if (!test_path(c, &paths[i]))
			return false;
	return true;
}

// SPDX-License-Identifier: MIT
/* ashlar target: suspending and resuming publications, and their reservations. */
#include <inttypes.h>

#include "cli/objects/target.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/pb.h"

static const struct cli_col state_cols[] = {
	{"Volume", "volume", CLI_COL_TEXT},
	{"Reservation", "reservation", CLI_COL_TEXT},
	{"SCSI-2 holder", "reserved_by", CLI_COL_TEXT},
	{"Generation", "generation", CLI_COL_NUMBER},
	{0},
};

static const struct cli_col registration_cols[] = {
	{"REGISTRANT", "initiator", CLI_COL_TEXT},
	{"KEY", "key", CLI_COL_TEXT},
	{"HOLDER", "holder", CLI_COL_FLAG},
	{0},
};

static int send_control(const struct cli_args *a, Pb__CmdPublication *c, const char *done)
{
	struct ash_error err = cli_host_group_id(a, &c->volume);
	Pb__Reply *reply =
		ash_failed(&err) ? NULL : cli_change(a, PB__COMMAND__C_PUBLICATION, c, &err);

	if (reply && c->op == PB__PUBLICATION_OP__PUBLICATION_CLEAR_RESERVATIONS &&
	    *cli_note_of(reply)) {
		err = ash_error_make(ASH_E_STATE,
				     "the reservations of volume \"%s\" are not cleared: %s",
				     cli_text(a, "volume"), cli_note_of(reply));
		ash_pb_free(reply);
		reply = NULL;
	}
	return cli_show_outcome(a, reply, &err, "%s \"%s\" %s",
				c->volume ? "volumes of host group" : "volume",
				cli_text(a, cli_has(a, "volume") ? "volume" : "host-group"), done);
}

int cli_target_suspend(const struct cli_args *a)
{
	Pb__CmdPublication c = PB__CMD_PUBLICATION__INIT;

	c.op = PB__PUBLICATION_OP__PUBLICATION_SUSPEND;
	return send_control(a, &c, "suspended");
}

int cli_target_resume(const struct cli_args *a)
{
	struct ash_error both =
		ash_error_make(ASH_E_USAGE, "give either --read-only or --writable");
	Pb__CmdPublication c = PB__CMD_PUBLICATION__INIT;

	if (cli_given(a, "read-only") && cli_given(a, "writable"))
		return cli_fail(a, &both);
	c.op = PB__PUBLICATION_OP__PUBLICATION_RESUME;
	if (cli_given(a, "read-only"))
		c.access = PB__PUBLICATION_ACCESS__PUBLICATION_READ_ONLY;
	if (cli_given(a, "writable"))
		c.access = PB__PUBLICATION_ACCESS__PUBLICATION_WRITABLE;
	return send_control(a, &c, "resumed");
}

int cli_target_clear_reservations(const struct cli_args *a)
{
	struct ash_error usage = ash_error_make(
		ASH_E_USAGE, "target clear-reservations: give either --initiator or --all");
	Pb__CmdPublication c = PB__CMD_PUBLICATION__INIT;

	if (cli_given(a, "initiator") == cli_given(a, "all"))
		return cli_fail(a, &usage);
	c.op = PB__PUBLICATION_OP__PUBLICATION_CLEAR_RESERVATIONS;
	c.initiator = cli_text(a, "initiator");
	return send_control(a, &c,
			    *c.initiator ? "has no reservations of this initiator now"
					 : "has no reservations now");
}

/* ---------------------------------------------------------------- showing reservations */

static json_t *state_row(const Pb__Publication *pub)
{
	const Pb__ReservationState *state = pub->reservation;
	json_t *list = json_array();

	for (size_t i = 0; i < state->n_registrations; i++) {
		const Pb__Registration *r = state->registrations[i];

		json_array_append_new(list, json_pack("{s:o, s:o, s:b}", "initiator",
						      cli_json_text(r->initiator), "key",
						      json_sprintf("0x%" PRIx64, r->key), "holder",
						      r->holder));
	}
	return json_pack("{s:o, s:o, s:o, s:o, s:o}", "volume", cli_json_text(pub->volume_name),
			 "reservation", ash_json_reservation(state), "reserved_by",
			 *state->reserved_by ? cli_json_text(state->reserved_by) : json_null(),
			 "generation", cli_json_number(state->generation), "registrations", list);
}

/* Sets @query->volume. *@ret_row stays NULL without an error if it is worth asking again. */
static struct ash_error ask(const struct cli_args *a, Pb__Query *query, json_t **ret_row)
{
	Pb__Request req = PB__REQUEST__INIT;
	const Pb__Publication *pub = NULL;
	struct ash_error err;
	Pb__Reply *reply;

	req.r_case = PB__REQUEST__R_QUERY;
	req.query = query;
	reply = cli_ask(a, NULL, &req, false, &err);
	if (!reply)
		return err;
	err = reply->r_case == PB__REPLY__R_QUERY
		      ? cli_find_publication(cli_targets_in(reply), cli_text(a, "volume"), &pub)
		      : ash_error_make(ASH_E_INTERNAL, "incomplete reply from the MDM");
	if (pub && pub->suspended)
		err = ash_error_make(ASH_E_STATE,
				     "the publication of volume \"%s\" is suspended; run `ashlar "
				     "target resume %s` first",
				     pub->volume_name, pub->volume_name);
	else if (pub && pub->reservation && pub->volume == query->volume)
		*ret_row = state_row(pub);
	if (pub)
		query->volume = pub->volume;
	ash_pb_free(reply);
	return err;
}

int cli_target_reservations(const struct cli_args *a)
{
	Pb__Query query = PB__QUERY__INIT;
	struct ash_error err;
	json_t *row = NULL;

	query.what = (char *)"targets";
	err = ask(a, &query, &row); /* finds the volume's id */
	for (bool more = true; !ash_failed(&err) && !row && more; more = row || cli_pause(a)) {
		err = ask(a, &query, &row);
		if (err.code == ASH_E_UNREACHABLE &&
		    !cli_left_ms(a)) /* the deadline has cut it short */
			err = ash_error_ok();
	}
	if (!ash_failed(&err) && !row)
		err = ash_error_make(
			ASH_E_STATE,
			"no target node has reported the reservations of volume \"%s\"; "
			"its owner must serve it and run 0.4.0 or later; see `ashlar status`",
			cli_text(a, "volume"));
	if (!row)
		return cli_fail(a, &err);
	if (a->json)
		return cli_show_json(a, row);
	cli_fields(a->out, row, state_cols);
	if (json_array_size(json_object_get(row, "registrations"))) {
		fputc('\n', a->out);
		cli_table(a->out, json_object_get(row, "registrations"), registration_cols);
	}
	json_decref(row);
	return cli_written(a);
}

// SPDX-License-Identifier: MIT
/* The command descriptors: completeness, and the refusals that follow from them. */
#include "common/base/gate.h"
#include "desk.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/command.h"

/* The member @f of pb.Command with an empty body. Free it with ash_pb_free(). */
static Pb__Command *empty_command(const ProtobufCFieldDescriptor *f)
{
	Pb__Command *cmd = ash_pb_clone(&(Pb__Command)PB__COMMAND__INIT);

	cmd->c_case = (Pb__Command__CCase)f->id;
	cmd->domain_add = (void *)protobuf_c_message_unpack(f->descriptor, NULL, 0, NULL);
	return cmd;
}

static void each_command(struct desk_client *c, void (*check)(struct desk_client *, Pb__Command *))
{
	unsigned count = 0;

	for (unsigned i = 0; i < pb__command__descriptor.n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &pb__command__descriptor.fields[i];
		Pb__Command *cmd;

		if (!(f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
			continue;
		cmd = empty_command(f);
		if (!mdm_command_of(cmd))
			fail_msg("\"%s\" has no descriptor in mdm/core/commands.c", f->name);
		check(c, cmd);
		ash_pb_free(cmd);
		count++;
	}
	assert_true(count >= 51);
}

static void check_complete(struct desk_client *c, Pb__Command *cmd)
{
	const struct mdm_command *command = mdm_command_of(cmd);

	assert_non_null(command->verb->apply);
	assert_int_equal(command->internal + !!command->rights + !!command->rights_for, 1);
	assert_true(ash_gate_has(ASH_GATE_BUILD, command->feature));
}

static void every_command_has_a_descriptor(void **state)
{
	each_command(NULL, check_complete);
}

static void check_refused(struct desk_client *c, Pb__Command *cmd)
{
	const struct mdm_command *command = mdm_command_of(cmd);

	ADMIN(admin, *cmd);
	if (command->internal) {
		assert_int_equal(desk_admin(c, &admin), ASH_E_INVALID);
		SAYS(c, "not an administrative command");
	} else if (command->feature) {
		assert_int_equal(desk_admin(c, &admin), ASH_E_UNSUPPORTED);
		SAYS(c, "ashlar system upgrade");
	}
	if (command->feature)
		assert_int_equal(mdm_check(c->desk->c.st, cmd).code, ASH_E_UNSUPPORTED);
}

static void internal_and_gated_commands_are_not_proposed(void **state)
{
	struct desk d;
	unsigned proposed;

	desk_open(&d);
	d.c.st->system->features = d.c.st->system->created_features = 0;
	d.c.st->system->level = d.c.st->system->created_level = 0;
	proposed = d.proposed;
	each_command(desk_client(&d, "cli", 0, 0), check_refused);
	assert_int_equal(d.proposed, proposed);
	desk_close(&d);
}

static void a_command_without_descriptor_is_refused(void **state)
{
	Pb__CmdDomainAdd body = PB__CMD_DOMAIN_ADD__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct mdm_result res;
	struct desk d;

	desk_open(&d);
	cmd.c_case = (Pb__Command__CCase)9;
	cmd.domain_add = &body;
	assert_null(mdm_command_of(&cmd));
	mdm_apply(d.c.st, &cmd, 0, &res);
	assert_int_equal(res.err.code, ASH_E_UNSUPPORTED);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_command_has_a_descriptor),
		cmocka_unit_test(internal_and_gated_commands_are_not_proposed),
		cmocka_unit_test(a_command_without_descriptor_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

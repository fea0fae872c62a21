// SPDX-License-Identifier: MIT
#include "common/io/probe.h"

#include "common/io/reactor.h"

struct ash_error ash_reactor_probe(void)
{
	const struct ash_reactor_opts opts = {
		.buffer_bytes = 4u << 20, .messages = 64, .diskless = true};
	struct ash_error err = ash_error_ok();
	struct ash_reactor *reactor = ash_reactor_new(&opts, &err);

	if (reactor)
		ash_reactor_free(reactor);
	return err;
}

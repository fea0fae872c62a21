/* SPDX-License-Identifier: MIT */
/* What people ask of the kernel client on this host, whether an agent runs or not. */
#ifndef ASHLAR_SDC_AGENT_LOCAL_H
#define ASHLAR_SDC_AGENT_LOCAL_H

/*
 * `ashlar-sdc list` and `ashlar-sdc unmap`; @argv begins with the verb. Return: exit status, 0
 * done, 1 refused, 2 wrong usage, 4 no module.
 */
int local_list(int argc, char **argv);
int local_paths(int argc, char **argv);
int local_unmap(int argc, char **argv);

#endif

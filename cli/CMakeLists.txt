# SPDX-License-Identifier: MIT
ashlar_library(ashlar_cli args.c backup.c bench.c bench_show.c call.c device.c device_wait.c domain.c event.c fault_set.c find.c help.c limits.c maintain.c mapping.c mdm.c
  mdm_change.c member.c nbd.c network.c object.c policy.c pool.c rebuild.c run.c scratch.c scrub.c sdc.c sds.c sds_address.c show.c simulate.c status.c stop.c system.c upgrade.c volume.c)
target_sources(ashlar_cli PRIVATE implied.c progress.c simulate_inputs.c support_bundle.c top.c value.c wait.c)
target_sources(ashlar_cli PRIVATE snapshot.c snapshot_policy.c snapshot_show.c undelete.c)
target_sources(ashlar_cli PRIVATE access.c audit.c exception.c login.c user.c)
target_sources(ashlar_cli PRIVATE drill/act.c drill/chart.c drill/facts.c drill/means.c drill/plan.c drill/report.c
  drill/run.c drill/verbs.c drill/watch.c)
target_sources(ashlar_cli PRIVATE security.c security_enable.c token.c)
target_sources(ashlar_cli PRIVATE drill/phases.c drill/svg.c drill/tune.c drill/tune_report.c simulate_live.c)
target_link_libraries(ashlar_cli PUBLIC ashlar_mgmt ashlar_proto ashlar_nbd ashlar_load ashlar_simulate PkgConfig::JANSSON)
target_sources(ashlar_cli PRIVATE transfer/export.c transfer/import.c transfer/pump.c transfer/stream.c transfer/transfer.c)
target_link_libraries(ashlar_cli PRIVATE PkgConfig::XXHASH)
target_compile_definitions(ashlar_cli PRIVATE ASHLAR_VERSION="${PROJECT_VERSION}")
# The library of the data client has the target name "ashlar", so the program is built under another.
ashlar_program(ashlar_program_cli main.c)
target_link_libraries(ashlar_program_cli PRIVATE ashlar_cli)
set_target_properties(ashlar_program_cli PROPERTIES OUTPUT_NAME ashlar)

# SPDX-License-Identifier: MIT
ashlar_folder_sources(sources world)
ashlar_library(ashlar_simworld ${sources} checks/history.c)
target_link_libraries(ashlar_simworld PUBLIC ashlar_base)
ashlar_unit_test(test_sim_history SOURCES selftest/test_history.c LIBS ashlar_simworld)
ashlar_unit_test(test_sim_disk SOURCES selftest/test_disk.c LIBS ashlar_simworld)
ashlar_unit_test(test_sim_net SOURCES selftest/test_net.c LIBS ashlar_simworld)

if(TARGET ashlar_sds_core)
  ashlar_unit_test(test_sim_device SOURCES selftest/test_device.c
    LIBS ashlar_simworld ashlar_sds_core ashlar_map ashlar_proto)
  foreach(part requests holders)
    ashlar_unit_test(test_sim_shard_${part}
      SOURCES selftest/test_shard_${part}.c selftest/shard_rig.c ../unit/sds/shard_sample.c
      LIBS ashlar_simworld ashlar_sds_core)
  endforeach()
endif()

# The whole system needs all cores.
if(TARGET ashlar_mdm_core AND TARGET ashlar_sds_core AND TARGET ashlar_sdc_core)
  ashlar_folder_sources(sources cluster load admin faults checks capacity)
  list(FILTER sources EXCLUDE REGEX /checks/history.c$)
  ashlar_library(ashlar_simcluster ${sources})
  target_link_libraries(ashlar_simcluster PUBLIC
    ashlar_simworld ashlar_mdm_core ashlar_sds_core ashlar_sdc_core ashlar_map ashlar_proto
    ashlar_sds_cache_audit ashlar_simulate)
  ashlar_program(ashlar-sim main.c run.c)
  target_link_libraries(ashlar-sim PRIVATE ashlar_simcluster)

  # sim_test(NAME label seconds arguments...)
  function(sim_test name label seconds)
    add_test(NAME ${name} COMMAND ashlar-sim ${ARGN})
    if(ASHLAR_SANITIZE)
      math(EXPR seconds "${seconds} * 6")
    endif()
    set_tests_properties(${name} PROPERTIES LABELS ${label} TIMEOUT ${seconds})
  endfunction()
  sim_test(sim_short unit 600 --runs 50 --jobs 2)
  sim_test(sim_mdm_loss unit 600 --runs 8 --jobs 2 --scenario mdm_loss)
  # Among them two pools on the same servers, one of them without a volume.
  sim_test(sim_cut_off unit 600 --runs 15 --jobs 2 --scenario cut_off)
  sim_test(sim_mtu unit 600 --seed 11 --runs 16 --jobs 2 --scenario mtu)
  sim_test(sim_link_cut unit 600 --runs 6 --jobs 2 --scenario link_cut)
  # Clocks of data servers stand still: in each seed, with two clients at least that share volumes.
  sim_test(sim_vm_pause unit 600 --runs 30 --jobs 2 --scenario vm_pause)
  sim_test(sim_snapshots unit 600 --runs 8 --jobs 2 --scenario snapshots,mdm_loss,all_power,sds_crash)
  sim_test(sim_reactors unit 600 --runs 8 --jobs 2 --reactors --scenario pause,sds_crash,cut_off,snapshots)
  sim_test(sim_caches unit 600 --runs 12 --jobs 2 --caches)
  sim_test(sim_caches_long slow 3600 --runs 400 --jobs 2 --caches)
  sim_test(sim_layouts unit 600 --runs 12 --jobs 2 --layout mixed)
  sim_test(sim_layouts_long slow 3600 --runs 600 --jobs 2 --layout mixed)
  sim_test(sim_sealing unit 600 --runs 7 --jobs 2 --sealing)
  sim_test(sim_sealing_long slow 3600 --runs 200 --jobs 2 --sealing --all-hit)
  sim_test(sim_drills unit 600 --runs 7 --jobs 2 --drills)
  sim_test(sim_drills_long slow 3600 --runs 200 --jobs 2 --drills --all-hit)
  sim_test(sim_bad_links_long slow 3600 --runs 100 --jobs 2 --bad-links)
  sim_test(sim_nearest unit 600 --runs 7 --jobs 2 --nearest)
  sim_test(sim_nearest_long slow 3600 --runs 300 --jobs 2 --nearest)
  sim_test(sim_sideline unit 600 --runs 4 --jobs 2 --sideline)
  sim_test(sim_sideline_long slow 3600 --runs 100 --jobs 2 --sideline --all-hit)
  sim_test(sim_encryption unit 600 --runs 6 --jobs 2 --encryption)
  sim_test(sim_encryption_long slow 3600 --runs 200 --jobs 2 --encryption)
  sim_test(sim_capacity unit 600 --runs 20 --jobs 2 --capacity-only)
  # Rare histories that once failed.
  sim_test(sim_fewer_replicas_as_a_site_fails unit 600 --seed 344 --layout mixed)
  sim_test(sim_thick_data_arrives_once unit 600 --seed 832 --caches --capacity)
  sim_test(sim_first_volume_with_an_sds_down unit 600 --seed 2273 --caches --capacity)
  sim_test(sim_full_replica_returns_after_a_merge unit 600 --seed 1220 --caches --capacity-only)
  sim_test(sim_pgs_lack_a_site_without_a_plan unit 600 --seed 1584 --caches --capacity-only)
  sim_test(sim_migrating_volume_grows_in_a_small_pool unit 600 --seed 140 --caches)
  sim_test(sim_migrating_volume_grows_after_a_split unit 600 --seed 1113 --caches)
  sim_test(sim_block_unwritable_on_all_replicas unit 600 --seed 1237 --caches)
  sim_test(sim_disk_is_pulled_during_an_inventory unit 600 --seed 98)
  sim_test(sim_pool_fills_as_replicas_leave unit 600 --seed 376 --caches)
  sim_test(sim_deterministic unit 600 --runs 6 --jobs 2 --twice)
  sim_test(sim_long slow 3600 --runs 1000 --jobs 2 --all-hit)
  # What is planted must be found, and by the right check.
  sim_test(sim_canary_queue unit 600 --runs 30 --scenario link_cut --canary queue)
  set_tests_properties(sim_canary_queue PROPERTIES
    PASS_REGULAR_EXPRESSION "event=violation seed=[0-9]+ check=history")
  sim_test(sim_canary_lie unit 600 --runs 3 --scenario calm --canary lie)
  sim_test(sim_canary_repl unit 600 --runs 3 --scenario calm --canary repl)
  set_tests_properties(sim_canary_lie PROPERTIES
    PASS_REGULAR_EXPRESSION "event=violation seed=1 check=history")
  set_tests_properties(sim_canary_repl PROPERTIES
    PASS_REGULAR_EXPRESSION "event=violation seed=1 check=(history|copies)")
endif()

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

# The MDM alone at production size, with modelled SDSs and hosts.
if(TARGET ashlar_mdm_core)
  ashlar_library(ashlar_simlarge large/mdm.c large/peers.c large/phases.c)
  target_link_libraries(ashlar_simlarge PUBLIC ashlar_mdm_core cmocka)
  ashlar_test_support(ashlar_simlarge ../unit/mdm/cmd.c)
  ashlar_program(ashlar-large-model large/main.c)
  target_link_libraries(ashlar-large-model PRIVATE ashlar_simlarge)
  ashlar_unit_test(test_sim_large SOURCES large/test_large.c LIBS ashlar_simlarge)
endif()

# The whole system needs all cores.
if(TARGET ashlar_mdm_core AND TARGET ashlar_sds_core AND TARGET ashlar_sdc_core)
  ashlar_folder_sources(sources cluster load admin faults checks capacity regressions)
  list(FILTER sources EXCLUDE REGEX /checks/history.c$)
  ashlar_library(ashlar_simcluster ${sources})
  target_link_libraries(ashlar_simcluster PUBLIC
    ashlar_simworld ashlar_mdm_core ashlar_sds_core ashlar_sdc_core ashlar_map ashlar_proto
    ashlar_sds_cache_audit ashlar_simulate)
  ashlar_program(ashlar-sim main.c run.c run_closing.c run_shape.c)
  target_link_libraries(ashlar-sim PRIVATE ashlar_simcluster)
  ashlar_unit_test(test_sim_flush_counts SOURCES selftest/test_flush_counts.c LIBS ashlar_simcluster)
  target_link_options(test_sim_flush_counts PRIVATE -Wl,--wrap=sds_store_submit)

  # sim_test(NAME label seconds arguments...)
  function(sim_test name label seconds)
    add_test(NAME ${name} COMMAND ashlar-sim ${ARGN})
    if(ASHLAR_SANITIZE)
      math(EXPR seconds "${seconds} * 6")
    endif()
    set_tests_properties(${name} PROPERTIES LABELS "${label}" TIMEOUT ${seconds})
  endfunction()
  # The default suite runs the seeds from `first` to `last_default`, and --ci those up to `last`.
  function(sim_batch name first last_default last)
    math(EXPR runs "${last_default} - ${first} + 1")
    sim_test(${name} unit 600 --seed ${first} --runs ${runs} ${ARGN})
    math(EXPR next "${last_default} + 1")
    math(EXPR runs "${last} - ${last_default}")
    sim_test(${name}_ci "unit;ci" 600 --seed ${next} --runs ${runs} --jobs 2 ${ARGN})
  endfunction()
  function(sim_seed seed)
    sim_test(sim_seed_${seed} "unit;ci" 600 --seed ${seed} ${ARGN})
  endfunction()
  sim_batch(sim_short 1 3 50)
  sim_batch(sim_mdm_loss 1 1 8 --scenario mdm_loss)
  # Among them two pools on the same servers, one of them without a volume.
  sim_batch(sim_restart 1 2 10 --scenario restart,snapshots,all_crash,all_power,sds_crash)
  sim_batch(sim_accepted_loss 1 1 4 --layout three --scenario restart,snapshots)
  sim_batch(sim_cut_off 1 1 15 --scenario cut_off)
  sim_batch(sim_mtu 11 11 26 --scenario mtu)
  sim_batch(sim_link_cut 1 1 6 --scenario link_cut)
  # Clocks of data servers stand still: in each seed, with two clients at least that share volumes.
  sim_batch(sim_vm_pause 1 2 30 --scenario vm_pause)
  sim_batch(sim_snapshots 1 1 8 --scenario snapshots,mdm_loss,all_power,sds_crash)
  sim_batch(sim_reactors 1 1 8 --reactors --scenario pause,sds_crash,cut_off,snapshots)
  sim_batch(sim_caches 1 1 12 --caches)
  sim_test(sim_caches_long slow 3600 --runs 400 --jobs 2 --caches)
  sim_batch(sim_layouts 1 2 12 --layout mixed)
  sim_test(sim_layouts_long slow 3600 --runs 600 --jobs 2 --layout mixed)
  sim_batch(sim_sealing 1 1 7 --sealing)
  sim_test(sim_sealing_long slow 3600 --runs 200 --jobs 2 --sealing --all-hit)
  sim_batch(sim_drills 1 1 7 --drills)
  sim_batch(sim_rehearsals 1620001 1620001 1620004 --drills --rehearsals)
  sim_test(sim_rehearsals_long slow 3600 --seed 1620000 --runs 200 --jobs 2 --drills --rehearsals)
  sim_test(sim_drills_long slow 3600 --runs 200 --jobs 2 --drills --all-hit)
  sim_test(sim_bad_links "unit;ci" 600 --bad-links)
  sim_test(sim_bad_links_long slow 3600 --runs 100 --jobs 2 --bad-links)
  sim_test(sim_greedy unit 600 --seed 2 --greedy --scenario calm)
  sim_test(sim_greedy_ci "unit;ci" 600 --runs 6 --jobs 2 --greedy)
  sim_test(sim_greedy_long slow 3600 --runs 200 --jobs 2 --greedy)
  sim_batch(sim_write_minimum 1 1 8 --write-minimum)
  sim_batch(sim_write_minimum_upgrade 1 1 4 --write-minimum --upgrade)
  sim_test(sim_write_minimum_long slow 3600 --runs 200 --jobs 2 --write-minimum)
  sim_batch(sim_retention 1 1 4 --retention --capacity)
  sim_test(sim_retention_long slow 3600 --runs 200 --jobs 2 --retention --capacity)
  sim_batch(sim_nearest 1 1 7 --nearest)
  sim_test(sim_nearest_long slow 3600 --runs 300 --jobs 2 --nearest)
  sim_batch(sim_sideline 1 1 4 --sideline)
  sim_test(sim_sideline_long slow 3600 --runs 100 --jobs 2 --sideline --all-hit)
  sim_batch(sim_encryption 1 1 6 --encryption)
  sim_test(sim_encryption_long slow 3600 --runs 200 --jobs 2 --encryption)
  foreach(option upgrade classes targets agents)
    sim_batch(sim_${option} 1 1 8 --${option})
    sim_test(sim_${option}_long slow 3600 --runs 200 --jobs 2 --${option} --all-hit)
  endforeach()
  # Among them hand-overs in clusters that cannot yet move a mapping or change its mode.
  sim_batch(sim_upgrade_hand_over 9 11 66 --upgrade --ops 300 --scenario hand_over)
  sim_batch(sim_upgrade_shared 1 2 40 --upgrade --ops 300 --scenario hand_over,vm_pause)
  set(cancel --cancel-steps --sealing --nearest --scenario snapshots,bitrot,medium_error,sds_crash,grow,shrink)
  sim_batch(sim_cancel_steps 1 1 3 ${cancel})
  sim_test(sim_cancel_steps_long slow 3600 --runs 60 --jobs 2 ${cancel} --all-hit)
  sim_batch(sim_capacity 1 2 20 --capacity-only)
  sim_test(sim_full_sealed_pool "unit;ci" 600 --seed 19 --sealing --capacity-only) # a final 9 selects full_pool.c
  # Further combinations of options. Any change of behaviour gives these seeds new histories.
  sim_seed(1 --layout sites --capacity-only)
  sim_seed(2 --sealing --capacity-only)
  sim_seed(344 --layout mixed)
  sim_seed(92 --layout three --scenario outage,meta_error)
  sim_seed(832 --caches --capacity)
  sim_seed(2273 --caches --capacity)
  sim_seed(1220 --caches --capacity-only)
  sim_seed(1584 --caches --capacity-only)
  sim_seed(140 --caches)
  sim_seed(1113 --caches)
  sim_seed(1237 --caches)
  sim_seed(98)
  sim_seed(376 --caches)
  sim_seed(3200124 --drills --sealing --capacity-only)
  sim_seed(95160 --drills --sealing --caches --capacity-only)
  sim_seed(95196 --drills --sealing --caches --capacity-only)
  sim_seed(96058 --sealing --caches --nearest --sideline --drills --encryption)
  sim_test(sim_deterministic "unit;ci" 600 --runs 6 --jobs 2 --twice)
  sim_test(sim_long slow 3600 --runs 1000 --jobs 2 --all-hit)
  sim_test(sim_many_faults "unit;ci" 600 --long --runs 3 --jobs 2)
  sim_test(sim_many_faults_long slow 3600 --long --seed 4 --runs 40 --jobs 2)
  # Each scenario must reach its subject, and must fail without the steps that lead there.
  foreach(name
      stretched_pool_loses_a_site
      sealed_pool_during_a_reboot
      sealed_pool_loses_a_disk
      sealed_pool_loses_servers
      fewer_replicas_as_a_site_fails
      journal_wears_out_in_an_outage
      journal_wear_ends_before_an_outage
      thick_data_arrives_once
      excused_sds_crashes_in_its_sweep
      excused_holder_keeps_live_shards
      common_pauses_drop_no_replica
      repeated_pauses_hide_no_death
      first_volume_with_an_sds_down
      full_replica_returns_after_a_merge
      pgs_lack_a_site_without_a_plan
      migrating_volume_grows_in_a_small_pool
      migrating_volume_grows_after_a_split
      migrating_volume_outgrows_its_target
      migrating_volume_outgrows_its_target_unreported
      migrating_volume_outgrows_unequal_sites
      outgrown_migration_loses_an_sds
      block_unwritable_on_all_replicas
      disk_is_pulled_during_an_inventory
      pool_fills_as_replicas_leave
      mirrors_fill_more_than_the_code_can
      narrow_chunks_in_a_pool_without_a_site
      narrow_chunks_on_unequal_fault_sets
      sideline_and_migration_disagree_on_a_primary
      loss_is_accepted_after_a_restart
      journal_end_is_lost_before_a_staggered_boot
      journal_end_is_lost_on_mixed_disks
      writes_wait_for_a_second_replica
      waiting_writes_end_the_grace_period
      writes_wait_for_a_late_replica
      retained_thick_volume_is_unreported
      deleted_volume_migrates_to_a_filling_pool
      full_source_refuses_a_migrating_volume
      full_target_refuses_a_migrating_volume
      deleted_snapshot_counts_as_free
      deleted_thick_snapshot_counts_as_free
      writes_wait_for_a_paused_merge
      writes_fail_behind_a_blocked_merge
      dead_client_opens_after_its_successor
      clones_boot_in_the_real_cluster
      power_fails_at_every_step_of_an_open
      last_replica_fails_before_its_takeover)
    sim_test(sim_${name} "unit;ci" 600 --regression ${name} --runs 10)
    sim_test(sim_canary_${name} "unit;ci" 600 --regression ${name} --canary idle)
    set_tests_properties(sim_canary_${name} PROPERTIES PASS_REGULAR_EXPRESSION "event=violation check=reach")
  endforeach()
  # ctest ignores the exit status of a test with an expression.
  sim_test(sim_canary_idle unit 600 --regression first_volume_with_an_sds_down --canary idle)
  set_tests_properties(sim_canary_idle PROPERTIES WILL_FAIL TRUE)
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

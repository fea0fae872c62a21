# SPDX-License-Identifier: MIT
# The NBD checker judges any server; ashlar-load is the load generator with all its knobs, for tests.
ashlar_program(ashlar-nbd-check ../system/nbd_check.c)
target_link_libraries(ashlar-nbd-check PRIVATE ashlar_base nbd)
ashlar_test_support(ashlar-nbd-check ../system/nbd_check_model.c)
ashlar_program(ashlar-load load_main.c load_report.c)
target_link_libraries(ashlar-load PRIVATE ashlar_load)
ashlar_program(ashlar-bench-reactor bench_reactor.c)
target_link_libraries(ashlar-bench-reactor PRIVATE ashlar_io)
ashlar_program(ashlar-bench-disk bench_disk.c)
target_link_libraries(ashlar-bench-disk PRIVATE ashlar_sds_diskmodel)
ashlar_program(ashlar-bench-cache bench_cache.c)
target_link_libraries(ashlar-bench-cache PRIVATE ashlar_sds_diskmodel)
ashlar_folder_sources(sources cluster)
ashlar_program(ashlar-bench-cluster ${sources})
target_link_libraries(ashlar-bench-cluster PRIVATE ashlar_simcluster ashlar_simulate ashlar_sds_diskmodel)
ashlar_folder_sources(sources floor)
ashlar_program(ashlar-bench-floor ${sources})
target_link_libraries(ashlar-bench-floor PRIVATE ashlar_io)
ashlar_program(ashlar-wide-load wide_load.c)
target_link_libraries(ashlar-wide-load PRIVATE ashlar)
ashlar_program(ashlar-many-hosts many_hosts.c)
target_link_libraries(ashlar-many-hosts PRIVATE ashlar_mgmt)
ashlar_program(ashlar-many-volumes many_volumes.c)
target_link_libraries(ashlar-many-volumes PRIVATE ashlar_mgmt)

find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME test_compare COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/test_compare.py)
set_tests_properties(test_compare PROPERTIES LABELS unit TIMEOUT 600)
# The bounds hold for one compiler and its settings.
if(CMAKE_C_COMPILER_ID STREQUAL GNU AND CMAKE_C_COMPILER_VERSION MATCHES "^12[.]" AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64
    AND CMAKE_BUILD_TYPE STREQUAL RelWithDebInfo AND NOT ASHLAR_SANITIZE AND NOT ASHLAR_TEST_SWITCHES)
  add_test(NAME test_instructions
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/test_instructions.py $<TARGET_FILE:ashlar-bench-cluster>)
  set_tests_properties(test_instructions PROPERTIES LABELS "unit;ci" TIMEOUT 600)
endif()
add_test(NAME bench_smoke COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/smoke)
set_tests_properties(bench_smoke PROPERTIES LABELS slow TIMEOUT 2400 ENVIRONMENT "ASHLAR_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY}")
# What guests notice of routine events, in virtual time.
foreach(suite ci full)
  add_test(NAME model_routine_${suite} COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/routine --suite ${suite}
    --bin $<TARGET_FILE_DIR:ashlar-bench-cluster>)
endforeach()
set_tests_properties(model_routine_ci PROPERTIES LABELS "unit;ci" TIMEOUT 1200)
set_tests_properties(model_routine_full PROPERTIES LABELS slow TIMEOUT 2400)
# The cluster model through a loss and a rebuild, and with a bound that applications alone exceed.
set(small_model --sds 4 --devices 1 --device-size 2GiB --volumes 1 --volume-size 512MiB --pgs 64 --iops 200
  --warm 2 --measure 2 --event lose-sds --grace 2)
add_test(NAME model_latency_held COMMAND ashlar-bench-cluster ${small_model} --rebuild latency-target,max-p99=100)
set_tests_properties(model_latency_held PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "result=copy complete=1 [^\n]* within_bound=1.000"
  FAIL_REGULAR_EXPRESSION LATENCY_BOUND_EXCEEDED)
# A closed loop keeps a queue at every disk. At the minimum rate this rebuild would take over ten minutes.
add_test(NAME model_latency_queued COMMAND ashlar-bench-cluster ${small_model} --iops 0 --depth 16 --limit-iops 0
  --limit-bandwidth 0 --seconds 120 --bound 200 --rebuild latency-target,max-p99=200,min-bandwidth=128KiB)
set_tests_properties(model_latency_queued PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "result=copy complete=1 [^\n]* within_bound=(1.000|0.9[7-9])")
add_test(NAME model_latency_exceeded COMMAND ashlar-bench-cluster ${small_model} --seconds 80
  --rebuild latency-target,max-p99=3,min-bandwidth=128KiB)
set_tests_properties(model_latency_exceeded PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "result=event code=LATENCY_BOUND_EXCEEDED")
# A disk hangs and returns 100 ms slower. No I/O of six guests may take 3 s, and the disk is evicted.
add_test(NAME model_slow_resync_target COMMAND ashlar-bench-cluster --sds 4 --devices 1 --pgs 64 --disk 10k
  --device-size 16GiB --checksum-cache 1GiB --volumes 6 --volume-size 1GiB --limit-iops 0 --limit-bandwidth 0 --grace 600
  --rebuild share --timeline "load guests volumes=all$<SEMICOLON> run 10s$<SEMICOLON> hang 1$<SEMICOLON> run 5s$<SEMICOLON>
    mark -$<SEMICOLON> slow 1 by=100ms$<SEMICOLON> resume 1$<SEMICOLON> until DEVICE_FAILED_OUT within=2m$<SEMICOLON> mark evicted")
set_tests_properties(model_slow_resync_target PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "mark=evicted load=guests [^\n]* longest_ms=2[0-9][0-9][0-9][.]")
# The comparison after a total outage. Six disks may send 1 MiB/s each, and guests compare about 3 MiB/s more.
set(outage_model --sds 3 --fault-sets 3 --devices 2 --pgs 128 --spare 34 --disk 7200 --device-size 64GiB
  --checksum-cache 1GiB --volumes 8 --volume-size 4GiB --depth 1 --warm 110 --measure 10 --event lose-all --outage 5
  --seconds 80)
foreach(policy favor-app dynamic)
  add_test(NAME model_outage_${policy} COMMAND ashlar-bench-cluster ${outage_model} --rebuild ${policy},bandwidth=1MiB)
  set_tests_properties(model_outage_${policy} PROPERTIES LABELS "unit;ci" TIMEOUT 600
    PASS_REGULAR_EXPRESSION "result=fault [^\n]* copy_mib_per_s=[1-9][.]")
endforeach()
add_test(NAME model_outage_share COMMAND ashlar-bench-cluster ${outage_model} --rebuild share)
set_tests_properties(model_outage_share PROPERTIES LABELS "unit;ci" TIMEOUT 600
  PASS_REGULAR_EXPRESSION "result=fault longest_io_ms=[0-9]+ iops=(79|[89][0-9]|[1-9][0-9][0-9]) ")
# One server returns from an outage and takes writes. A slow disk must not keep other disks from giving its PGs a second replica.
function(late_return_test name devices events)
  string(JOIN "$<SEMICOLON>" timeline "power-off all" "run 5s" "start 1" "until GROUPS_ACTIVATED" "until served"
    "load missed reads=0 size=1MiB sequential=1 total=512 depth=4" "until drained" ${events})
  add_test(NAME model_late_return_${name} COMMAND ashlar-bench-cluster --sds 3 --fault-sets 3 --devices ${devices} --replicas 3
    --pgs 256 --spare 0 --disk ssd --device-size 4GiB --checksum-cache 256MiB --volumes 1 --volume-size 512MiB --limit-iops 0
    --limit-bandwidth 0 --grace 600 --rebuild dynamic,bandwidth=128KiB,quiet-ms=3600000 --timeline "${timeline}")
  set_tests_properties(model_late_return_${name} PROPERTIES LABELS unit TIMEOUT 600)
endfunction()
set(slow_target "start 2" "until building" "slow 2 by=250ms" "run 5s" "start 3" "until redundant within=5s")
late_return_test(slow_target 1 "${slow_target}")
late_return_test(slow_target_of_many 8 "${slow_target}")
late_return_test(slow_source 8 "slow 1 by=250ms;start 2-3;run 5s;mark end")
set_tests_properties(model_late_return_slow_source PROPERTIES
  PASS_REGULAR_EXPRESSION "mark=end [^\n]* exposed_pgs=32\n") # the slow disk's own
# Checkpoints on hard disks that a rebuild has saturated. Only the failover may stall I/O; the limits allow 416 IOPS.
add_test(NAME model_checkpoint_while_rebuilding COMMAND ashlar-bench-cluster --sds 4 --devices 1 --volumes 6
  --volume-size 53GiB --active 2 --limit-iops 208 --pgs 256 --event lose-fault-set --warm 240 --seconds 300)
set_tests_properties(model_checkpoint_while_rebuilding PROPERTIES LABELS "unit;ci" TIMEOUT 600
  PASS_REGULAR_EXPRESSION "result=fault longest_io_ms=1[01][0-9][0-9] iops=41[3-6] [^\n]* other_requests=[2-9][0-9][.]")
# Noisy neighbours, in virtual time.
set(noisy_model --sds 3 --fault-sets 3 --devices 1 --pgs 64 --spare 34 --device-size 16GiB --volumes 2 --volume-size 2GiB
  --limit-iops 0 --limit-bandwidth 0 --reads 0 --guest-depth 1)
add_test(NAME model_deep_queue COMMAND ashlar-bench-cluster ${noisy_model} --disk 7200 --depth 512 --write-size 4KiB
  --warm 0 --measure 30)
set_tests_properties(model_deep_queue PROPERTIES LABELS unit TIMEOUT 600 PASS_REGULAR_EXPRESSION "ever_degraded=0")
add_test(NAME model_large_neighbour COMMAND ashlar-bench-cluster ${noisy_model} --disk ssd --depth 64 --write-size 1MiB
  --warm 1 --measure 2)
set_tests_properties(model_large_neighbour PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "guest_iops=(4[5-9]|[5-9][0-9]|[1-9][0-9][0-9])[0-9][.]")
# Service classes beside ten unlimited guests. Without a class, these two guests get about 660 and 1,700 IOPS.
set(class_model ${noisy_model} --disk ssd --volumes 11 --volume-size 64MiB --reads 45 --warm 1 --measure 2)
add_test(NAME model_class_minimum COMMAND ashlar-bench-cluster ${class_model} --guest-sequential --guest-min 800)
set_tests_properties(model_class_minimum PROPERTIES LABELS unit TIMEOUT 600 PASS_REGULAR_EXPRESSION "guest_missed=0/2 ")
# A minimum of 500 on a link that a neighbour fills. Without it, the neighbour gets 19,046 reads or 1,191 writes.
set(crowded_model ${noisy_model} --disk ssd --sds 4 --fault-sets 4 --devices 4 --pgs 128 --device-size 2GiB --volumes 5
  --volume-size 256MiB --active 1 --guest-sequential --guest-min 500 --warm 1 --measure 2)
add_test(NAME model_minimum_full_link COMMAND ashlar-bench-cluster ${crowded_model} --depth 128 --reads 100 --guest-reads 100)
set_tests_properties(model_minimum_full_link PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "guest_missed=0/2 [^\n]* iops=1[89][0-9][0-9][0-9] ")
add_test(NAME model_minimum_large_writes COMMAND ashlar-bench-cluster ${crowded_model} --depth 32 --write-size 1MiB)
set_tests_properties(model_minimum_large_writes PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "guest_missed=0/2 [^\n]* iops=(9[6-9]|1[01][0-9])[0-9] ")
# With these seeds, the first 16 replies arrive up to 19% faster than the link carries them.
foreach(seed 2 3 5 9)
  add_test(NAME model_minimum_large_writes_seed_${seed} COMMAND ashlar-bench-cluster ${crowded_model} --depth 32 --write-size 1MiB
    --seed ${seed})
  set_tests_properties(model_minimum_large_writes_seed_${seed} PROPERTIES LABELS unit TIMEOUT 600
    PASS_REGULAR_EXPRESSION "guest_missed=0/2 [^\n]* iops=(9[6-9]|1[01][0-9])[0-9] ")
endforeach()
# The window stays at its bound. The minimum needs more than the 9% that its client would yield to a plea.
add_test(NAME model_minimum_large_writes_lasting COMMAND ashlar-bench-cluster ${crowded_model} --depth 32 --write-size 1MiB
  --measure 12)
set_tests_properties(model_minimum_large_writes_lasting PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "guest_missed=0/12 [^\n]* iops=(9[6-9]|1[01][0-9])[0-9] ")
# The guest is another process on that host. Without the minimum, it gets under 400 IOPS.
add_test(NAME model_minimum_other_process COMMAND ashlar-bench-cluster ${crowded_model} --depth 128 --reads 100 --guest-reads 100
  --guest-client process)
set_tests_properties(model_minimum_other_process PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "guest_missed=0/2 [^\n]* iops=1[89][0-9][0-9][0-9] ")
# A link on which 128 KiB take twice the latency that a minimum of 100 allows. The link carries 380 of these reads.
# The window needs up to 44 periods of 250 ms to shrink from 2 MiB, by 9% in each.
add_test(NAME model_minimum_slow_link COMMAND ashlar-bench-cluster ${crowded_model} --network 50Mbit --volume-size 16MiB --depth 128
  --reads 100 --read-size 16KiB --guest-reads 100 --guest-client process --guest-min 100 --warm 15)
set_tests_properties(model_minimum_slow_link PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "guest_missed=0/2 [^\n]* iops=3[4-7][0-9] ")
# Four clients fill the servers' links, and get 18,900 IOPS without the minimum.
foreach(client shared process host)
  add_test(NAME model_minimum_full_servers_${client} COMMAND ashlar-bench-cluster ${crowded_model} --active 4 --depth 32
    --write-size 128KiB --guest-client ${client} --warm 2)
  set_tests_properties(model_minimum_full_servers_${client} PROPERTIES LABELS unit TIMEOUT 600
    PASS_REGULAR_EXPRESSION "guest_missed=0/2 [^\n]* iops=1(7[1-9]|8[0-9])[0-9][0-9] ")
endforeach()
# 48 SSDs in three servers, whose links 30 guests fill. Those get 76,000 IOPS without the minimum.
foreach(reads 0 100)
  add_test(NAME model_minimum_48_ssds_reads_${reads} COMMAND ashlar-bench-cluster ${noisy_model} --disk ssd --devices 16 --pgs 256
    --volumes 31 --volume-size 512MiB --reads 45 --guest-client host --guest-sequential --guest-min 500 --guest-reads ${reads}
    --warm 1 --measure 2)
  set_tests_properties(model_minimum_48_ssds_reads_${reads} PROPERTIES LABELS "unit;ci" TIMEOUT 600
    PASS_REGULAR_EXPRESSION "guest_missed=0/2 [^\n]* iops=(69|7[0-9])[0-9][0-9][0-9] ")
endforeach()
# A minimum on links that a rebuild fills, which needs 1.7 s without the minimum.
add_test(NAME model_minimum_rebuild COMMAND ashlar-bench-cluster ${crowded_model} --active 0 --devices 8 --spare 25
  --pgs 256 --volume-size 2GiB --event lose-sds --grace 1 --rebuild share)
set_tests_properties(model_minimum_rebuild PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "result=fault [^\n]* guest_missed=0/[^\n]*\nresult=copy complete=1 seconds=1[.]")
# At least 3,800 IOPS against less than 1,500 for each of the others is over 2.5 to 1.
add_test(NAME model_class_weight COMMAND ashlar-bench-cluster ${class_model} --guest-depth 16 --guest-like-others
  --guest-weight 3)
set_tests_properties(model_class_weight PROPERTIES LABELS unit TIMEOUT 600
  PASS_REGULAR_EXPRESSION "guest_iops=(3[89]|4[0-9])[0-9][0-9][.][^\n]* iops=1[2-4][0-9][0-9][0-9] ")
# Hard disks that reorder.
set(hard_disks Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/test_hard_disks.py $<TARGET_FILE:ashlar-bench-cluster>)
add_test(NAME model_hard_disk_shares COMMAND ${hard_disks} Shares)
set_tests_properties(model_hard_disk_shares PROPERTIES LABELS unit TIMEOUT 600)
add_test(NAME model_hard_disk_rebuilds COMMAND ${hard_disks} Rebuilds)
set_tests_properties(model_hard_disk_rebuilds PROPERTIES LABELS "unit;ci" TIMEOUT 600)
add_test(NAME model_hard_disk_minimums COMMAND ${hard_disks} Minimums)
set_tests_properties(model_hard_disk_minimums PROPERTIES LABELS "unit;ci" TIMEOUT 600)
# Rehearsals against real drills.
set(rehearsals Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/test_rehearsals.py $<TARGET_FILE:ashlar-bench-cluster>)
add_test(NAME model_rehearsal COMMAND ${rehearsals} OnePolicy)
set_tests_properties(model_rehearsal PROPERTIES LABELS "unit;ci" TIMEOUT 600)
add_test(NAME model_rehearsals_full COMMAND ${rehearsals} Fidelity Tuning)
set_tests_properties(model_rehearsals_full PROPERTIES LABELS slow TIMEOUT 2400)
# Predictions from the cluster's own measurements, against real losses.
set(what_if Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/test_predictions.py $<TARGET_FILE:ashlar-bench-cluster>)
add_test(NAME model_what_if COMMAND ${what_if} Few Lifetime)
set_tests_properties(model_what_if PROPERTIES LABELS "unit;ci" TIMEOUT 600)
add_test(NAME model_what_if_full COMMAND ${what_if} Fitted HeldOut Transfer)
set_tests_properties(model_what_if_full PROPERTIES LABELS slow TIMEOUT 2400)

# SPDX-License-Identifier: MIT
include(GNUInstallDirs)
set(helper_dir ${CMAKE_INSTALL_LIBEXECDIR}/ashlar)
file(RELATIVE_PATH cli_from_helper /${helper_dir} /${CMAKE_INSTALL_BINDIR}/ashlar)
file(RELATIVE_PATH helpers_from_cli /${CMAKE_INSTALL_BINDIR} /${helper_dir})

ashlar_folder_sources(link link)
ashlar_library(ashlar_server_link ${link})
target_link_libraries(ashlar_server_link PUBLIC ashlar_ctl)
target_compile_definitions(ashlar_server_link PRIVATE ASHLAR_ENV_DIR="${ASHLAR_ENV_DIR}"
  ASHLAR_HELPERS_FROM_CLI="${helpers_from_cli}")

# Of the SDS and the reactor, the root program gets only these decoders, and the eraser.
ashlar_folder_sources(disks disks)
ashlar_objects_of(identity ashlar_io disk/identity)
ashlar_objects_of(label ashlar_sds_store label)
ashlar_objects_of(cache_format ashlar_sds_cache cache_format)
ashlar_objects_of(erase ashlar_sds_shell erase)
ashlar_library(ashlar_server_disks ${disks} ${erase} ${identity} ${label} ${cache_format})
target_link_libraries(ashlar_server_disks PUBLIC ashlar_server_link ashlar_map PkgConfig::BLKID PkgConfig::JANSSON
  Threads::Threads)

ashlar_folder_sources(helper helper)
ashlar_program(ashlar-helper ${helper})
target_link_libraries(ashlar-helper PRIVATE ashlar_server_disks)
target_compile_definitions(ashlar-helper PRIVATE ASHLAR_VERSION="${PROJECT_VERSION}"
  ASHLAR_CLI_FROM_HELPER="${cli_from_helper}")
install(TARGETS ashlar-helper RUNTIME DESTINATION ${helper_dir})

ashlar_folder_sources(agent agent)
ashlar_program(ashlar-agent ${agent})
target_link_libraries(ashlar-agent PRIVATE ashlar_server_link ashlar_mgmt ashlar_mdm_backup)
target_compile_definitions(ashlar-agent PRIVATE ASHLAR_VERSION="${PROJECT_VERSION}")
install(TARGETS ashlar-agent RUNTIME DESTINATION ${CMAKE_INSTALL_SBINDIR})

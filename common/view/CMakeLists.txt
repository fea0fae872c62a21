# SPDX-License-Identifier: MIT
ashlar_folder_sources(resources resources)
ashlar_library(ashlar_view facts.c io_rates.c view.c views.c ${resources})
target_link_libraries(ashlar_view PUBLIC ashlar_attr_json ashlar_health ashlar_map)
target_compile_options(ashlar_view PRIVATE -Wno-missing-field-initializers)

# SPDX-License-Identifier: MIT
ashlar_folder_sources(tables tables)
ashlar_library(ashlar_attr attr.c destructive.c field.c settings.c tag.c ${tables})
target_link_libraries(ashlar_attr PUBLIC ashlar_base ashlar_proto)
# Rows give their first columns by position and leave the rest out.
target_compile_options(ashlar_attr PRIVATE -Wno-missing-field-initializers)

ashlar_library(ashlar_attr_json json_check.c json_read.c json_write.c)
target_link_libraries(ashlar_attr_json PUBLIC ashlar_attr PkgConfig::JANSSON)

# SPDX-License-Identifier: MIT
ashlar_unit_test(test_attr SOURCES test_attr.c LIBS ashlar_attr_json)
ashlar_unit_test(test_views SOURCES test_views.c LIBS ashlar_view)
target_compile_options(test_views PRIVATE -Wno-missing-field-initializers)

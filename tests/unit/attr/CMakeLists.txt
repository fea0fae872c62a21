# SPDX-License-Identifier: MIT
ashlar_unit_test(test_attr SOURCES test_attr.c LIBS ashlar_attr_json)

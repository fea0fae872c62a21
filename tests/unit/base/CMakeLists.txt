# SPDX-License-Identifier: MIT
ashlar_unit_test(test_base SOURCES test_base.c LIBS ashlar_base)
ashlar_unit_test(test_wire_codec SOURCES test_wire_codec.c LIBS ashlar_base)
ashlar_unit_test(test_chunk_pg SOURCES test_chunk_pg.c LIBS ashlar_base)
ashlar_unit_test(test_limiter SOURCES test_limiter.c LIBS ashlar_base)
ashlar_unit_test(test_containers SOURCES test_containers.c LIBS ashlar_base)
ashlar_unit_test(test_text SOURCES test_text.c LIBS ashlar_base)
ashlar_unit_test(test_units SOURCES test_units.c LIBS ashlar_base)
ashlar_unit_test(test_conf SOURCES test_conf.c LIBS ashlar_base)

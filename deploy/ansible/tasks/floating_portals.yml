# SPDX-License-Identifier: MIT
- name: Add floating portals
  ashlar_objects:
    objects: "{{ plan.floating_portals }}"
    aliases: {}
  when: plan.floating_portals | length > 0

# SPDX-License-Identifier: MIT
- name: Read the traffic classes
  ansible.builtin.command: ashlar system show --json
  register: system_settings
  changed_when: false
  check_mode: false
  when: plan.traffic_classes | length > 0

- name: Set the traffic classes
  ansible.builtin.command: ashlar system set-network --{{ item.key | replace('_', '-') }} {{ item.value }}
  loop: "{{ plan.traffic_classes | dict2items }}"
  when: item.value != (system_settings.stdout | from_json)[item.key] | default(0, true)

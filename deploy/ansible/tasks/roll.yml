# SPDX-License-Identifier: MIT
# Has the MDM restart the daemons whose programs were replaced, on the servers with agents.
- name: Run ashlar upgrade start
  ansible.builtin.command: ashlar upgrade start --wait --settle {{ ashlar_settle_seconds | default(60) }}
  register: rolled
  changed_when: rolled.rc == 0
  failed_when: rolled.rc != 0 and rolled.stderr is not search('already run the installed|no server has an agent')
  when: inventory_hostname == admin and ansible_play_hosts | map('extract', hostvars, ['host_state', 'agent']) | select | list

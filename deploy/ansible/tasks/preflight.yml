# SPDX-License-Identifier: MIT
# Changes nothing. Sets plan, host_state, new_cluster and admin, the MDM host that runs the CLI.
- name: Read the inventory
  ansible.builtin.set_fact:
    plan: "{{ hostvars | ashlar_plan(groups) }}"
  run_once: true

- name: Check the inventory
  ansible.builtin.assert:
    that: plan.error is undefined and plan.hosts | length == ansible_play_hosts | length
    fail_msg: "{{ plan.error | default('the playbook needs all hosts; do not use --limit') }}"
    quiet: true
  run_once: true

- name: Check the host
  ashlar_host:
    node: "{{ node }}"
    address: "{{ ashlar_address | default(omit) }}"
    adopt: "{{ ashlar_adopt | default(false) }}"
    stage: preflight
    files: "{{ query('fileglob', node.package_dir ~ '/ashlar*') }}"
  register: host_state
  failed_when: host_state.problems is undefined or host_state.problems | length > 0

- name: Check the packages
  ansible.builtin.assert:
    that: query('fileglob', node.package_dir ~ '/' ~ item ~ '_*.deb') | length == 1
    fail_msg: "{{ node.package_dir }} must contain exactly one {{ item }}_*.deb"
    quiet: true
  loop: "{{ host_state.packages }}"

# SDSs first start after the system is created, so an interrupted creation is repeated.
- name: Look for an existing cluster
  ansible.builtin.set_fact:
    new_cluster: "{{ 'sds' not in ansible_play_hosts | map('extract', hostvars, ['host_state', 'initialized']) | flatten }}"
    admin: >-
      {{ plan.members | map(attribute='host') | map('extract', hostvars)
         | selectattr('host_state.initialized', 'contains', 'mdm')
         | map(attribute='inventory_hostname') | first | default(plan.members[0].host) }}
  run_once: true

- name: Note the daemons without state
  ansible.builtin.set_fact:
    blank: "{{ [] if new_cluster else node.services | rejectattr('role', 'in', host_state.initialized) | list }}"

- name: Compare the inventory with the cluster
  ashlar_objects:
    objects: "{{ plan.objects }}"
    aliases: "{{ device_aliases }}"
  register: cluster
  check_mode: true
  changed_when: false
  when: inventory_hostname == admin and not new_cluster

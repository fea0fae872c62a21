# SPDX-License-Identifier: MIT
# Installs, expands or upgrades a cluster: ansible-playbook -i INVENTORY site.yml
- name: Ashlar cluster
  hosts: ashlar_*
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    node: "{{ plan.hosts[inventory_hostname] }}"
    device_aliases: "{{ dict(ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars, ['host_state', 'aliases']))) }}"
    wait_timeout: "{{ ashlar_timeout | default('30m') }}"
  environment:
    ASHLAR_MDM: "{{ plan.mdms | default('') }}"
  tasks:
    - ansible.builtin.import_tasks: tasks/preflight.yml
    - name: Stop after the preflight checks
      ansible.builtin.meta: end_play
      when: ansible_check_mode
    - ansible.builtin.import_tasks: tasks/install.yml
    - ansible.builtin.include_tasks: tasks/snmp.yml
      when: "'snmp' in node.roles"
    - ansible.builtin.include_tasks: "tasks/{{ 'create' if new_cluster else 'upgrade' }}.yml"
    - ansible.builtin.import_tasks: tasks/expand.yml
    - ansible.builtin.include_tasks: tasks/join.yml
      vars: {wants_agent: "{{ node.agent }}", join_options: --adopt}
      when: plan.agents

# SPDX-License-Identifier: MIT
# Installs, expands or upgrades a cluster that assigns its own roles: ansible-playbook -i INVENTORY agents.yml
- name: Ashlar cluster with agents
  hosts: ashlar_servers
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    node:
      roles: [mdm, sds, gateway]
      services: []
      devices: []
      package_dir: "{{ ashlar_packages }}"
      packages: [ashlar-agent, ashlar-common, ashlar-gateway, ashlar-mdm, ashlar-sds]
    wants_agent: "{{ inventory_hostname != admin }}"
    join_options: ""
  tasks:
    - name: Check the host
      ashlar_host:
        node: "{{ node }}"
        stage: preflight
        files: "{{ query('fileglob', node.package_dir ~ '/ashlar*') }}"
      register: host_state
      failed_when: host_state.problems is undefined or host_state.problems | length > 0

    - name: Choose the host that runs the CLI
      vars:
        all: "{{ ansible_play_hosts | map('extract', hostvars) | list }}"
        mdms: "{{ all | selectattr('host_state.has_mdm') | map(attribute='inventory_hostname') | list }}"
      ansible.builtin.set_fact:
        admin: "{{ (mdms + ansible_play_hosts) | first }}"
        founded: "{{ mdms | length > 0 }}"
      run_once: true

    # With --limit, or after a reinstallation of the MDM's host, `ashlar init` would create a second cluster.
    - name: Check the inventory
      ansible.builtin.assert:
        that:
          - groups.ashlar_servers | length == ansible_play_hosts | length
          - founded or not host_state.agent or host_state.founding
        fail_msg: the playbook needs all servers, including one with an MDM of their cluster; do not use --limit
        quiet: true

    - name: Stop after the preflight checks
      ansible.builtin.meta: end_play
      when: ansible_check_mode
    - ansible.builtin.import_tasks: tasks/packages.yml
    - ansible.builtin.import_tasks: tasks/roll.yml

    - name: Create the cluster
      when: inventory_hostname == admin and (host_state.founding or not founded)
      block:
        - name: Run ashlar init
          ansible.builtin.command: >-
            ashlar init --json --name {{ ashlar_system }} --server-name {{ host_state.agent or inventory_hostname }}
            {{ '--address ' ~ ashlar_address if ashlar_address is defined else '' }}
          register: founding
          no_log: true
          ignore_errors: true

        # Without the token.
        - name: Show the console's login
          ansible.builtin.debug:
            msg: >-
              {{ founding.stderr | default(founding.msg) if founding is failed
                 else founding.stdout | from_json | dict2items | rejectattr('key', '==', 'token') | items2dict }}
          failed_when: founding is failed

    - ansible.builtin.import_tasks: tasks/join.yml

# SPDX-License-Identifier: MIT
# Enrols and starts new nodes, and adds what the cluster lacks.
- name: Read the security mode
  ansible.builtin.command: ashlar security status --json
  register: security
  changed_when: false
  delegate_to: "{{ admin }}"
  run_once: true

- name: Find nodes without credentials
  ashlar_host:
    node: "{{ node }}"
  register: host_state

- name: Enrol new nodes
  when: (security.stdout | from_json).mode != 'open'
  block:
    - name: Create join tokens
      ansible.builtin.command: ashlar token create --kind {{ item.kind }} --name {{ item.name }}
      loop: "{{ node.services | rejectattr('role', 'in', host_state.enrolled) | list }}"
      delegate_to: "{{ admin }}"
      register: tokens
      no_log: true

    - name: Install the join tokens
      ansible.builtin.shell:
        cmd: |
          set -e
          account={{ capabilities.accounts[item.item.role] }}
          install -d -o $account -g $account -m 750 {{ item.item.state_dir }}
          # The daemon controls that directory, and a rename follows no link in it. A process of its
          # account would show other daemons the directories that their units hide.
          umask 077
          stage=$(mktemp -d {{ item.item.state_dir | dirname }}/.join.XXXXXX)
          cat >"$stage/token"
          chown "$account:$account" "$stage/token"
          mv -fT "$stage/token" {{ item.item.state_dir }}/join-token
          rmdir "$stage"
        stdin: "{{ item.stdout }}"
      loop: "{{ tokens.results | default([]) }}"
      no_log: true

- name: Start the daemons
  ansible.builtin.systemd: {name: "ashlar-{{ item }}", state: started, enabled: true, no_block: "{{ item in ('sdc', 'sdt') }}"}
  loop: "{{ node.roles | reject('==', 'nbd') | list }}"

- name: Configure the cluster
  when: inventory_hostname == admin
  block:
    - name: List the MDMs
      ansible.builtin.command: ashlar mdm list --json
      register: mdm_list
      changed_when: false

    # Admitting a new identity in place of a member is the operator's decision.
    - name: Stop at reinstalled servers
      vars:
        members:
          sds: "{{ cluster.existing.sds | default([]) | selectattr('uuid') | map(attribute='name') | list }}"
          mdm: "{{ (mdm_list.stdout | from_json).mdms | map(attribute='name') | list }}"
      ansible.builtin.fail:
        msg: >-
          {{ item.role | upper }} {{ item.name }} was reinstalled and is running again. Admit it with
          `ashlar {{ 'sds reinstall ' ~ item.name if item.role == 'sds' else 'mdm replace' }}`, then repeat the playbook.
      loop: "{{ ansible_play_hosts | map('extract', hostvars, 'blank') | flatten }}"
      loop_control: {label: "{{ item.role }} {{ item.name }}"}
      when: item.name in members.get(item.role, [])

    - name: Add MDMs
      vars:
        known: "{{ (mdm_list.stdout | from_json).mdms | map(attribute='name') | list }}"
        new: "{{ plan.members | rejectattr('name', 'in', known) | list }}"
      ansible.builtin.command: >-
        ashlar mdm switch --to {{ plan.members | length }} --timeout 5m
        {% for member in new %} {{ '--add-tb' if member.tie_breaker else '--add-mdm' }} {{ member.spec }} {% endfor %}
      when: new | length > 0

    - name: Add pools, SDSs, devices and clients
      ashlar_objects:
        objects: "{{ plan.objects }}"
        aliases: "{{ device_aliases }}"

    - name: List the target nodes
      ansible.builtin.command: ashlar target list-nodes --json
      register: target_nodes
      changed_when: false
      when: plan.targets | length > 0

    - name: Add target nodes
      ansible.builtin.command: ashlar target add-node {{ item }}
      loop: "{{ plan.targets | map(attribute='name') | list }}"
      when: item not in (target_nodes.stdout | from_json).nodes | map(attribute='name')

    - name: Wait for a healthy cluster
      ansible.builtin.command: ashlar wait healthy --timeout {{ wait_timeout }}
      changed_when: false

    - name: Add host groups
      ansible.builtin.import_tasks: host_groups.yml

    - name: Add floating portals
      ansible.builtin.import_tasks: floating_portals.yml

    - name: Mark storage traffic
      ansible.builtin.import_tasks: traffic_classes.yml

- name: Enrol NBD clients, which run no daemon yet
  ansible.builtin.command:
    cmd: ashlar security join --kind sdc --state-dir /var/lib/ashlar/sdc
    creates: /var/lib/ashlar/sdc/credentials
  when: "'nbd' in node.roles and (security.stdout | from_json).mode != 'open'"

# Last, because it needs the new features, and every daemon restarted and enrolled.
- name: Encrypt data in transit
  ansible.builtin.import_tasks: encryption.yml
  when: inventory_hostname == admin

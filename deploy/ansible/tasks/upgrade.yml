# SPDX-License-Identifier: MIT
# Restarts the daemons whose program or settings have changed.
- name: Start servers that a failed run left stopped
  ansible.builtin.systemd: {name: "ashlar-{{ item }}", state: started}
  loop: "{{ host_state.initialized | select('in', ['mdm', 'sds']) | list }}"

- ansible.builtin.include_tasks: roll.yml
  when: plan.agents

- name: Find outdated daemons
  ashlar_host:
    node: "{{ node }}"
  register: host_state

- name: Restart the servers
  when: inventory_hostname == admin
  block:
    - name: List the MDMs
      ansible.builtin.command: ashlar mdm list --json
      register: mdm_list
      changed_when: false

    - name: Restart the MDMs, tie-breakers first and the leader last
      ansible.builtin.include_tasks: restart_mdm.yml
      vars:
        leader: "{{ (mdm_list.stdout | from_json).mdms | selectattr('state', '==', 'leader') | map(attribute='name') | list }}"
      loop: >-
        {{ plan.members | reverse | rejectattr('name', 'in', leader) | list
           + plan.members | selectattr('name', 'in', leader) | list }}
      loop_control: {loop_var: member, label: "{{ member.name }}"}
      when: "'mdm' in hostvars[member.host].host_state.outdated"

    - name: Restart the SDSs, one fault set at a time
      ansible.builtin.include_tasks: restart_fault_unit.yml
      loop: "{{ plan.fault_units }}"
      loop_control: {loop_var: unit, label: "{{ unit.target }}"}
      when: "'sds' in unit.hosts | map('extract', hostvars, ['host_state', 'outdated']) | flatten"

    - name: Enable new features
      ansible.builtin.command: ashlar system upgrade --json
      register: features
      changed_when: features.rc == 0 and (features.stdout | from_json).added | length > 0
      when: ashlar_enable_features | default(true) | bool

    - name: Restart the target nodes, one at a time
      ansible.builtin.include_tasks: restart_target.yml
      loop: "{{ plan.targets }}"
      loop_control: {loop_var: target, label: "{{ target.name }}"}
      when: "'sdt' in hostvars[target.host].host_state.outdated"

- name: Restart agents and gateways
  ansible.builtin.command: systemctl try-restart ashlar-{{ item }}
  loop: [sdc, sdr, snmp, gateway]
  when: item in host_state.outdated or (item == 'gateway' and certificate is changed)
  throttle: 1

# SPDX-License-Identifier: MIT
# Joins the hosts that have wants_agent and no accepted agent, with join_options, and accepts them.
- name: List the agents
  ansible.builtin.command: ashlar server agents --json
  register: agent_list
  changed_when: false
  delegate_to: "{{ admin }}"
  run_once: true

- name: Add the server
  vars:
    accepted: "{{ (agent_list.stdout | from_json).agents | rejectattr('state', '==', 'pending') | map(attribute='name') | list }}"
  when: wants_agent | bool and host_state.agent not in accepted
  block:
    - name: Create a token
      ansible.builtin.command: ashlar token create --kind server --uses 1 --ttl 10m
      delegate_to: "{{ admin }}"
      register: server_token
      no_log: true

    - name: Run ashlar join
      ansible.builtin.command:
        cmd: >-
          ashlar join --json --token - --name {{ host_state.agent or inventory_hostname }} {{ join_options }}
          {{ '--address ' ~ ashlar_address if ashlar_address is defined else '' }}
        stdin: "{{ server_token.stdout }}"
      register: joined
      no_log: true
      ignore_errors: true

    # The log of the previous task would have the token.
    - name: Report a refused server
      ansible.builtin.fail: {msg: "{{ joined.stderr | default(joined.msg) }}"}
      when: joined is failed

    - name: Accept the server
      ansible.builtin.command: ashlar server accept --fingerprint {{ (joined.stdout | from_json).fingerprint }}
      delegate_to: "{{ admin }}"
      throttle: 1

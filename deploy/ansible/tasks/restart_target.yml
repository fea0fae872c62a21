# SPDX-License-Identifier: MIT
# A target node moves its volumes to the others before it exits.
- name: Restart the target node {{ target.name }}
  ansible.builtin.command: systemctl try-restart ashlar-sdt
  delegate_to: "{{ target.host }}"

- name: Wait for the target node {{ target.name }}
  ansible.builtin.command: ashlar target list-nodes --json
  register: target_nodes
  changed_when: false
  until: >-
    target_nodes.rc == 0 and target.name not in
    (target_nodes.stdout | from_json).nodes | rejectattr('state', '==', 'up') | map(attribute='name')
  retries: 60
  delay: 2

- name: Let hosts reconnect, which Linux tries every 10 s by default
  ansible.builtin.wait_for: {timeout: 12}

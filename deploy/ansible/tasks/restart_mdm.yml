# SPDX-License-Identifier: MIT
- name: Wait for a healthy cluster
  ansible.builtin.command: ashlar wait healthy --timeout {{ wait_timeout }}
  changed_when: false

- name: Restart the MDM {{ member.name }}
  ansible.builtin.systemd: {name: ashlar-mdm, state: restarted, daemon_reload: true}
  delegate_to: "{{ member.host }}"

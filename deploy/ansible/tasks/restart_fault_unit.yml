# SPDX-License-Identifier: MIT
- name: Wait for a healthy cluster
  ansible.builtin.command: ashlar wait healthy --timeout {{ wait_timeout }}
  changed_when: false

- name: Restart in maintenance mode
  block:
    - name: Enter maintenance on {{ unit.target }}
      ansible.builtin.command: ashlar {{ unit.noun }} enter-maintenance {{ unit.target }} --wait --timeout {{ wait_timeout }}

    - name: Restart the SDSs
      ansible.builtin.systemd: {name: ashlar-sds, state: restarted, daemon_reload: true}
      delegate_to: "{{ item }}"
      loop: "{{ unit.hosts }}"
      when: "'sds' in hostvars[item].host_state.outdated"
  always:
    # Also after a failure, so that an SDS that stays down is rebuilt.
    - name: Exit maintenance on {{ unit.target }}
      ansible.builtin.command: ashlar {{ unit.noun }} exit-maintenance {{ unit.target }} --wait --timeout {{ wait_timeout }}

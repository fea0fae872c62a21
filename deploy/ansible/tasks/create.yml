# SPDX-License-Identifier: MIT
- name: Start the MDMs
  ansible.builtin.systemd: {name: ashlar-mdm, state: restarted, enabled: true}
  when: "'mdm' in node.roles"

- name: Create the system
  ansible.builtin.command: >-
    ashlar system create --secure --name {{ plan.system }} --timeout 5m
    {% for member in plan.members %} {{ '--tb' if member.tie_breaker else '--mdm' }} {{ member.spec }} {% endfor %}
  when: inventory_hostname == admin

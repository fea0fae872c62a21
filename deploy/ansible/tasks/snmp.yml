# SPDX-License-Identifier: MIT
# Lets ashlar-snmp connect to this host's snmpd, and adds the inventory's users and trap receivers.
- name: Open the directory of the AgentX socket
  ansible.builtin.file: {path: /var/agentx, state: directory, mode: "0755"}

- name: Configure snmpd
  ansible.builtin.copy:
    content: |
      # Managed by Ansible; change the inventory instead.
      agentXPerms 0660 0755 root ashlar
      {{ ashlar_snmpd_conf | default('') }}
    dest: /etc/snmp/snmpd.conf.d/ashlar.conf
    group: Debian-snmp
    mode: "0640"
  diff: false
  register: snmpd_conf

- name: Start snmpd
  ansible.builtin.systemd:
    name: snmpd
    state: "{{ 'restarted' if snmpd_conf is changed else 'started' }}"
    enabled: true

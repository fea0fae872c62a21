# SPDX-License-Identifier: MIT
# Encrypts the disks in ashlar_luks_disks, before site.yml: ansible-playbook -i INVENTORY encrypt.yml
- name: Encrypted disks
  hosts: ashlar_sds
  become: true
  gather_facts: false
  vars:
    disks: "{{ ashlar_luks_disks | default({}) }}"
  tasks:
    - name: Check the inventory
      ansible.builtin.assert:
        that: disks is mapping and disks.values() | unique | length == disks | length
        fail_msg: ashlar_luks_disks must map names to different disks
        quiet: true

    # Debian 13 has systemd's support for crypttab in a package of its own.
    - name: Install cryptsetup and list the unlocked disks
      ansible.builtin.shell: |
        set -e
        export DEBIAN_FRONTEND=noninteractive LC_ALL=C
        apt='apt-get -qy -o DPkg::Lock::Timeout=300 --no-install-recommends --no-remove'
        if [ ! -e /etc/debian_version ]; then [ -e /sbin/cryptsetup ] || dnf install -y cryptsetup; fi
        [ -e /sbin/cryptsetup ] || set -- cryptsetup-bin
        [ -e /lib/systemd/systemd-cryptsetup ] || set -- "$@" systemd-cryptsetup
        [ $# = 0 ] || $apt install "$@" || { $apt update && $apt install "$@"; }
        printf '%s\n' /dev/mapper/*
      register: before
      changed_when: "'Setting up' in before.stdout or 'Running transaction' in before.stdout"
      when: disks | length > 0

    - name: Prepare and unlock the disks
      ansible.builtin.script:
        cmd: "{{ (playbook_dir ~ '/../ashlar-luks') | quote }} prepare {{ item.value | quote }} --name {{ item.key | quote }}"
      loop: "{{ disks | dict2items }}"
      register: prepared
      changed_when: prepared.rc == 0 and prepared.stdout_lines | last not in before.stdout_lines
      failed_when: prepared.rc != 0 or prepared.stdout_lines | last != '/dev/mapper/ashlar-' ~ item.key
      when: not ansible_check_mode

# SPDX-License-Identifier: MIT
# Fetches a support bundle from every reachable host into ./ashlar-support.
- name: Ashlar support bundles
  hosts: ashlar_*
  become: true
  gather_facts: false
  tasks:
    - name: Collect
      ansible.builtin.shell: . /etc/profile.d/ashlar.sh && cd /var/cache/ashlar && ashlar support-bundle --json
      register: bundle

    - name: Fetch
      ansible.builtin.fetch:
        src: /var/cache/ashlar/{{ (bundle.stdout | from_json).path }}
        dest: "{{ lookup('env', 'PWD') }}/ashlar-support/"
        flat: true

    - name: Delete the host's copy
      ansible.builtin.file:
        path: /var/cache/ashlar/{{ (bundle.stdout | from_json).path }}
        state: absent

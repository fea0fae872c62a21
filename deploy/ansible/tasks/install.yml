# SPDX-License-Identifier: MIT
# Installs packages and settings. Neither restarts a daemon.
- ansible.builtin.import_tasks: packages.yml

# The release builds the module only on hosts that already use it, and only warns of a failure.
- name: Build the kernel client
  ansible.builtin.shell: |
    [ ! -e /usr/libexec/ashlar/kernel-module ] || exec /usr/libexec/ashlar/kernel-module install
    modinfo ashlar_sdc >/dev/null 2>&1 && exit
    /usr/lib/ashlar/package-setup installed && modinfo --filename ashlar_sdc
  register: module_build
  changed_when: module_build.stdout != ''
  when: "'sdc' in node.roles and host_state.releases | length > 0"

- name: Run ashlar host check
  ashlar_host:
    node: "{{ node }}"
    stage: installed
  register: capabilities
  failed_when: capabilities.problems is undefined or capabilities.problems | length > 0

- name: Keep the shared account for a daemon whose files were prepared for it
  ansible.builtin.file: {path: "/etc/systemd/system/ashlar-{{ item }}.service.d/account.conf", state: absent}
  loop: [mdm, gateway]
  when: capabilities.accounts[item] | default('') == 'ashlar'
  register: drop_ins

- name: Reload systemd
  ansible.builtin.systemd: {daemon_reload: true}
  when: drop_ins is changed

- name: Write the settings
  ansible.builtin.copy:
    content: "# Managed by Ansible; change the inventory instead.\n{{ item.settings }}"
    dest: /etc/default/ashlar-{{ item.role }}
    mode: "0644"
  loop: "{{ node.services }}"
  loop_control:
    label: "{{ item.role }}"

- name: Point the CLI at the MDMs
  ansible.builtin.copy:
    content: "ASHLAR_MDM='{{ plan.mdms }}'\n"
    dest: /etc/default/ashlar
    mode: "0644"

- name: Point other programs in login shells at the MDMs
  ansible.builtin.copy:
    content: "export ASHLAR_MDM='{{ plan.mdms }}'\n"
    dest: /etc/profile.d/ashlar.sh
    mode: "0644"

- name: Install the gateway's certificate
  when: "'gateway' in node.roles and ashlar_gateway_cert is defined"
  block:
    - name: Create /etc/ashlar
      ansible.builtin.file: {path: /etc/ashlar, state: directory, mode: "0755"}

    - name: Copy the certificate and key
      ansible.builtin.copy:
        src: "{{ lookup('vars', 'ashlar_gateway_' ~ item) }}"
        dest: /etc/ashlar/gateway-{{ item }}.pem
        owner: "{{ capabilities.accounts.gateway }}"
        mode: "0600"
      loop: [cert, key]
      diff: false
      register: certificate

- name: Hand file devices to the SDS
  ansible.builtin.file: {path: "{{ item }}", owner: ashlar, mode: "0600"}
  loop: "{{ node.devices | reject('match', '/dev/') | list }}"

# SPDX-License-Identifier: MIT
# Installs packages and settings. Neither restarts a daemon.
- name: Install the packages
  vars:
    files: >-
      {{ host_state.releases
         or query('fileglob', *(host_state.packages | map('regex_replace', '^(.+)$', node.package_dir ~ '/\1_*.deb'))) }}
    copies: "{{ files | map('basename') | map('regex_replace', '^', '/var/cache/ashlar/') | list }}"
    # The packages only recommend the RDMA libraries, the adapters' user-space drivers and the loader of their modules.
    rdma: {deb: [librdmacm1, ibverbs-providers, rdma-core], rpm: [librdmacm, libibverbs, rdma-core]}
    wanted: >-
      {{ (copies
          + (rdma[host_state.format] if node.roles | difference(['mdm', 'snmp', 'gateway']) else [])
          + (['snmpd'] if 'snmp' in node.roles else [])) | map('quote') | join(' ') }}
    # Installed first, so that the packages find them and build the module.
    module_tools: "{{ (['dkms'] + host_state.headers if 'sdc' in node.roles else []) | map('quote') | join(' ') }}"
  block:
    - name: Copy the packages
      ansible.builtin.copy:
        src: "{{ item }}"
        dest: /var/cache/ashlar/
        mode: "0644"
      loop: "{{ files }}"

    - name: Add bookworm-backports for libraft
      ansible.builtin.shell: |
        set -e
        if apt-get indextargets --no-release-info 'Release: bookworm-backports' | grep -q .; then exit; fi
        mirror={{ ashlar_backports_mirror | default('') | quote }}
        [ -n "$mirror" ] ||
          mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' | head -1)
        [ -n "$mirror" ] || { echo 'apt knows no Debian mirror; run apt update or set ashlar_backports_mirror' >&2; exit 1; }
        echo deb "$mirror" bookworm-backports main |
          tee /etc/apt/sources.list.d/ashlar-backports.list
      register: backports
      changed_when: backports.stdout != ''
      when: host_state.codename == 'bookworm' and 'mdm' in node.roles and not host_state.releases

    # One transaction, because the packages depend on each other's exact version. apt may remove packages only
    # when the release replaces Debian's.
    - name: Run apt
      ansible.builtin.shell: |
        set -e
        export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LC_ALL=C
        apt='apt-get -qy -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold --no-install-recommends'
        add() { $apt install "$@" || { $apt update && $apt install "$@"; }; }
        {{ 'add --no-remove ' ~ module_tools if module_tools else '' }}
        add {{ '' if host_state.replaces else '--no-remove' }} {{ wanted }}
      register: apt
      changed_when: "'Setting up' in apt.stdout"
      when: host_state.format == 'deb'

    - name: Run dnf
      ansible.builtin.shell: |
        set -e
        add() { LC_ALL=C dnf install -y --setopt=install_weak_deps=False "$@"; }
        {{ 'add ' ~ module_tools if module_tools else '' }}
        add {{ wanted }}
      register: dnf
      changed_when: "'Running transaction' in dnf.stdout"
      when: host_state.format == 'rpm'

# The release builds the module when it is installed, but a host can become a kernel client later.
- name: Build the kernel client
  ansible.builtin.shell: |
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
        owner: ashlar
        mode: "0600"
      loop: [cert, key]
      diff: false
      register: certificate

- name: Hand file devices to the SDS
  ansible.builtin.file: {path: "{{ item }}", owner: ashlar, mode: "0600"}
  loop: "{{ node.devices | reject('match', '/dev/') | list }}"

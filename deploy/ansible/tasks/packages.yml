# SPDX-License-Identifier: MIT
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
      when: host_state.codename == 'bookworm' and 'ashlar-mdm' in node.packages and not host_state.releases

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

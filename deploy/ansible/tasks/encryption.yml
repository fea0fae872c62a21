# SPDX-License-Identifier: MIT
- name: Set the policy for encryption in transit
  ashlar_encryption:
    policy: "{{ plan.encryption.policy | default(omit) }}"
    trust_rdma: "{{ plan.encryption.trust_rdma | default(omit) }}"
    exceptions: "{{ plan.encryption.exceptions | default(omit) }}"
  when: plan.encryption | length > 0

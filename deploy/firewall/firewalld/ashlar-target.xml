<?xml version="1.0" encoding="utf-8"?>
<!-- SPDX-License-Identifier: MIT -->
<service>
  <short>Ashlar target node</short>
  <description>iSCSI and NVMe/TCP.</description>
  <port protocol="tcp" port="3260"/>
  <port protocol="tcp" port="4420-4421"/>
</service>

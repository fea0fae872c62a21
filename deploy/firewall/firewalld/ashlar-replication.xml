<?xml version="1.0" encoding="utf-8"?>
<!-- SPDX-License-Identifier: MIT -->
<service>
  <short>Ashlar replication</short>
  <description>The replication daemon, for peer clusters.</description>
  <port protocol="tcp" port="7611"/>
</service>

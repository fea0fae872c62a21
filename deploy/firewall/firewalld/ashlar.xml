<?xml version="1.0" encoding="utf-8"?>
<!-- SPDX-License-Identifier: MIT -->
<service>
  <short>Ashlar server</short>
  <description>The MDM and the SDS. Open them to the storage network only.</description>
  <port protocol="tcp" port="6611"/>
  <port protocol="tcp" port="7072-7087"/>
  <port protocol="tcp" port="9011"/>
</service>

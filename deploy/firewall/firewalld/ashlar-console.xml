<?xml version="1.0" encoding="utf-8"?>
<!-- SPDX-License-Identifier: MIT -->
<service>
  <short>Ashlar console</short>
  <description>The gateway with the console, the API and metrics.</description>
  <port protocol="tcp" port="443"/>
</service>

<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Haven</short>
  <description>Haven is a high availability cluster manager. Its nodes communicate on this port, on every link.</description>
  <port protocol="udp" port="694"/>
  <port protocol="tcp" port="694"/>
</service>

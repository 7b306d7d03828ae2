<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Haven</short>
  <description>Haven keeps services running on a few machines. Its nodes communicate on this port, on every link.</description>
  <port protocol="udp" port="694"/>
  <port protocol="tcp" port="694"/>
</service>

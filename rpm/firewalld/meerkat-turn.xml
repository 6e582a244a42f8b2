<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Meerkat calls</short>
  <description>STUN and TURN for audio and video calls of Meerkat's users, and the ports of the relay.</description>
  <port protocol="tcp" port="3478"/>
  <port protocol="udp" port="3478"/>
  <port protocol="udp" port="49152-65535"/>
</service>

<!-- Locations against stickiness, in a cluster where resources run only where they are allowed. -->
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="options-clus">
        <nvpair id="options-cluster-name" name="cluster-name" value="scores"/>
        <nvpair id="options-stonith-enabled" name="stonith-enabled" value="false"/>
        <nvpair id="options-symmetric-cluster" name="symmetric-cluster" value="false"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1"/>
      <node id="2" uname="n2"/>
      <node id="3" uname="n3"/>
    </nodes>
    <resources>
      <primitive id="returns" class="systemd" type="dnsmasq">
        <operations>
          <op id="returns-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
        </operations>
      </primitive>
      <group id="stays">
        <primitive id="mail-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="mail-ip-inst">
            <nvpair id="mail-ip-ip" name="ip" value="10.0.0.101"/>
            <nvpair id="mail-ip-cidr_netmask" name="cidr_netmask" value="24"/>
          </instance_attributes>
          <operations>
            <op id="mail-ip-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
        <primitive id="postfix" class="systemd" type="postfix">
          <operations>
            <op id="postfix-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
      </group>
      <primitive id="between" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="between-inst">
          <nvpair id="between-ip" name="ip" value="10.0.0.102"/>
          <nvpair id="between-cidr_netmask" name="cidr_netmask" value="24"/>
        </instance_attributes>
        <operations>
          <op id="between-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
        </operations>
      </primitive>
    </resources>
    <constraints>
      <rsc_location id="returns-on-n1" rsc="returns" node="n1" score="500"/>
      <rsc_location id="returns-on-n3" rsc="returns" node="n3" score="300"/>
      <rsc_location id="returns-on-n2" rsc="returns" node="n2" score="0"/>
      <rsc_location id="stays-on-n1" rsc="stays" node="n1" score="150"/>
      <rsc_location id="stays-on-n3" rsc="stays" node="n3" score="0"/>
      <rsc_location id="between-on-n1" rsc="between" node="n1" score="150"/>
      <rsc_location id="between-on-n2" rsc="between" node="n2" score="100"/>
      <rsc_location id="between-on-n3" rsc="between" node="n3" score="0"/>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="defaults-meta">
        <nvpair id="defaults-resource-stickiness" name="resource-stickiness" value="100"/>
        <nvpair id="defaults-migration-threshold" name="migration-threshold" value="2"/>
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status/>
</cib>

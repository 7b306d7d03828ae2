<!-- A test database that must never run beside the real one. -->
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="options-clus">
        <nvpair id="options-cluster-name" name="cluster-name" value="apart"/>
        <nvpair id="options-stonith-enabled" name="stonith-enabled" value="false"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1"/>
      <node id="2" uname="n2"/>
    </nodes>
    <resources>
      <group id="test">
        <primitive id="test-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="test-ip-inst">
            <nvpair id="test-ip-ip" name="ip" value="10.0.0.101"/>
            <nvpair id="test-ip-cidr_netmask" name="cidr_netmask" value="24"/>
          </instance_attributes>
          <operations>
            <op id="test-ip-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
        <primitive id="test-db" class="systemd" type="postgresql@15-test">
          <meta_attributes id="test-db-meta">
            <nvpair id="test-db-shared_data" name="shared_data" value="true"/>
          </meta_attributes>
          <operations>
            <op id="test-db-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
      </group>
      <group id="live">
        <primitive id="live-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="live-ip-inst">
            <nvpair id="live-ip-ip" name="ip" value="10.0.0.100"/>
            <nvpair id="live-ip-cidr_netmask" name="cidr_netmask" value="24"/>
          </instance_attributes>
          <operations>
            <op id="live-ip-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
        <primitive id="live-db" class="systemd" type="postgresql@15-main">
          <meta_attributes id="live-db-meta">
            <nvpair id="live-db-shared_data" name="shared_data" value="true"/>
          </meta_attributes>
          <operations>
            <op id="live-db-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
      </group>
    </resources>
    <constraints>
      <rsc_location id="live-on-n1" rsc="live" node="n1" score="50"/>
      <rsc_location id="test-on-n2" rsc="test" node="n2" score="50"/>
      <rsc_colocation id="not-together" rsc="test" with-rsc="live" score="-INFINITY"/>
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

<!-- An application that needs its database, on whatever node. -->
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="options-clus">
        <nvpair id="options-cluster-name" name="cluster-name" value="order"/>
        <nvpair id="options-stonith-enabled" name="stonith-enabled" value="false"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1"/>
      <node id="2" uname="n2"/>
      <node id="3" uname="n3"/>
    </nodes>
    <resources>
      <group id="db">
        <primitive id="db-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="db-ip-inst">
            <nvpair id="db-ip-ip" name="ip" value="10.0.0.100"/>
            <nvpair id="db-ip-cidr_netmask" name="cidr_netmask" value="24"/>
          </instance_attributes>
          <operations>
            <op id="db-ip-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
        <primitive id="mariadb" class="systemd" type="mariadb">
          <operations>
            <op id="mariadb-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
      </group>
      <group id="app">
        <primitive id="app-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="app-ip-inst">
            <nvpair id="app-ip-ip" name="ip" value="10.0.0.101"/>
            <nvpair id="app-ip-cidr_netmask" name="cidr_netmask" value="24"/>
          </instance_attributes>
          <operations>
            <op id="app-ip-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
        <primitive id="tomcat" class="systemd" type="tomcat10">
          <operations>
            <op id="tomcat-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
      </group>
    </resources>
    <constraints>
      <rsc_location id="db-on-n1" rsc="db" node="n1" score="50"/>
      <rsc_location id="db-on-n2" rsc="db" node="n2" score="-INFINITY"/>
      <rsc_location id="db-on-n3" rsc="db" node="n3" score="-INFINITY"/>
      <rsc_location id="app-on-n2" rsc="app" node="n2" score="50"/>
      <rsc_location id="app-on-n3" rsc="app" node="n3" score="20"/>
      <rsc_order id="db-first" first="db" then="app" kind="Mandatory"/>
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

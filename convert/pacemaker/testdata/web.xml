<!-- A web server that runs only where a router answers, and goes back to n1. -->
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="options-clus">
        <nvpair id="options-cluster-name" name="cluster-name" value="web"/>
        <nvpair id="options-stonith-enabled" name="stonith-enabled" value="false"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1"/>
      <node id="2" uname="n2"/>
    </nodes>
    <resources>
      <group id="web">
        <primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="vip-inst">
            <nvpair id="vip-ip" name="ip" value="10.0.0.100"/>
            <nvpair id="vip-cidr_netmask" name="cidr_netmask" value="24"/>
          </instance_attributes>
          <operations>
            <op id="vip-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
        <primitive id="apache" class="ocf" provider="heartbeat" type="apache">
          <instance_attributes id="apache-inst">
            <nvpair id="apache-configfile" name="configfile" value="/etc/apache2/apache2.conf"/>
          </instance_attributes>
          <operations>
            <op id="apache-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
      </group>
      <clone id="ping-clone">
        <primitive id="routers" class="ocf" provider="pacemaker" type="ping">
          <instance_attributes id="routers-inst">
            <nvpair id="routers-host_list" name="host_list" value="10.0.0.1 10.0.0.254"/>
            <nvpair id="routers-multiplier" name="multiplier" value="1000"/>
            <nvpair id="routers-dampen" name="dampen" value="5s"/>
          </instance_attributes>
          <operations>
            <op id="routers-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_location id="web-on-n1" rsc="web" node="n1" score="100"/>
      <rsc_location id="connected" rsc="web">
        <rule id="connected-rule" score="-INFINITY" boolean-op="or">
          <expression id="unknown" attribute="pingd" operation="not_defined"/>
          <expression id="none" attribute="pingd" operation="lt" value="1" type="integer"/>
        </rule>
      </rsc_location>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="defaults-meta">
        <nvpair id="defaults-migration-threshold" name="migration-threshold" value="2"/>
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status/>
</cib>

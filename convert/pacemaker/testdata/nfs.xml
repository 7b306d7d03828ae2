<!-- NFS on DRBD, with fencing. -->
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="options-clus">
        <nvpair id="options-cluster-name" name="cluster-name" value="nfs"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1"/>
      <node id="2" uname="n2"/>
    </nodes>
    <resources>
      <primitive id="ipmi1" class="stonith" type="fence_ipmilan">
        <instance_attributes id="ipmi1-inst">
          <nvpair id="ipmi1-ip" name="ip" value="10.0.9.1"/>
          <nvpair id="ipmi1-username" name="username" value="admin"/>
          <nvpair id="ipmi1-password_script" name="password_script" value="/etc/ipmi-password"/>
          <nvpair id="ipmi1-pcmk_host_list" name="pcmk_host_list" value="n1"/>
        </instance_attributes>
        <operations>
          <op id="ipmi1-monitor-60s" name="monitor" interval="60s" timeout="20s"/>
        </operations>
      </primitive>
      <primitive id="ipmi2" class="stonith" type="fence_ipmilan">
        <instance_attributes id="ipmi2-inst">
          <nvpair id="ipmi2-ip" name="ip" value="10.0.9.2"/>
          <nvpair id="ipmi2-username" name="username" value="admin"/>
          <nvpair id="ipmi2-password_script" name="password_script" value="/etc/ipmi-password"/>
          <nvpair id="ipmi2-pcmk_host_list" name="pcmk_host_list" value="n2"/>
        </instance_attributes>
        <operations>
          <op id="ipmi2-monitor-60s" name="monitor" interval="60s" timeout="20s"/>
        </operations>
      </primitive>
      <primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="vip-inst">
          <nvpair id="vip-ip" name="ip" value="10.0.0.100"/>
          <nvpair id="vip-cidr_netmask" name="cidr_netmask" value="24"/>
        </instance_attributes>
        <operations>
          <op id="vip-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
        </operations>
      </primitive>
      <primitive id="export" class="ocf" provider="heartbeat" type="exportfs">
        <instance_attributes id="export-inst">
          <nvpair id="export-clientspec" name="clientspec" value="10.0.0.0/24"/>
          <nvpair id="export-directory" name="directory" value="/srv"/>
          <nvpair id="export-fsid" name="fsid" value="1"/>
        </instance_attributes>
        <operations>
          <op id="export-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
        </operations>
      </primitive>
      <primitive id="nfsd" class="systemd" type="nfs-server">
        <operations>
          <op id="nfsd-monitor-30s" name="monitor" interval="30s" timeout="20s"/>
          <op id="nfsd-stop-0" name="stop" interval="0" timeout="2min"/>
        </operations>
      </primitive>
      <primitive id="fs" class="ocf" provider="heartbeat" type="Filesystem">
        <instance_attributes id="fs-inst">
          <nvpair id="fs-device" name="device" value="/dev/drbd0"/>
          <nvpair id="fs-directory" name="directory" value="/srv"/>
          <nvpair id="fs-fstype" name="fstype" value="xfs"/>
        </instance_attributes>
        <operations>
          <op id="fs-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
        </operations>
      </primitive>
      <clone id="drbd-clone">
        <meta_attributes id="drbd-clone-meta">
          <nvpair id="drbd-clone-promotable" name="promotable" value="true"/>
          <nvpair id="drbd-clone-promoted-max" name="promoted-max" value="1"/>
          <nvpair id="drbd-clone-clone-max" name="clone-max" value="2"/>
          <nvpair id="drbd-clone-notify" name="notify" value="true"/>
        </meta_attributes>
        <primitive id="drbd" class="ocf" provider="linbit" type="drbd">
          <instance_attributes id="drbd-inst">
            <nvpair id="drbd-drbd_resource" name="drbd_resource" value="r0"/>
          </instance_attributes>
          <operations>
            <op id="drbd-monitor-29s" name="monitor" interval="29s" timeout="20s" role="Promoted"/>
            <op id="drbd-monitor-31s" name="monitor" interval="31s" timeout="20s" role="Unpromoted"/>
            <op id="drbd-promote-0" name="promote" interval="0" timeout="90s"/>
          </operations>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_location id="ipmi1-on-n1" rsc="ipmi1" node="n1" score="-INFINITY"/>
      <rsc_location id="ipmi2-on-n2" rsc="ipmi2" node="n2" score="-INFINITY"/>
      <rsc_location id="fs-on-n1" rsc="fs" node="n1" score="50"/>
      <rsc_colocation id="fs-with-drbd" rsc="fs" with-rsc="drbd-clone" with-rsc-role="Promoted" score="INFINITY"/>
      <rsc_order id="fs-after-drbd" first="drbd-clone" first-action="promote" then="fs" then-action="start"/>
      <rsc_colocation id="colocation" score="INFINITY">
        <resource_set id="colocation-set">
          <resource_ref id="fs"/>
          <resource_ref id="nfsd"/>
          <resource_ref id="export"/>
          <resource_ref id="vip"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order id="order">
        <resource_set id="order-set">
          <resource_ref id="fs"/>
          <resource_ref id="nfsd"/>
          <resource_ref id="export"/>
          <resource_ref id="vip"/>
        </resource_set>
      </rsc_order>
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

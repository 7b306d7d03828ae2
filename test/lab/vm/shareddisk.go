package vm

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/test/lab/scenario"
)

// exportDisk is the script that makes a client an iSCSI target, with LIO. Its arguments are the backing device, the
// address and the nodes. The serial number gives scenario.SharedDiskPath. LIO keeps reservations in /etc/target/pr.
// It does not ping, so the session of a paused node is still there when that resumes.
const exportDisk = `set -e
mkdir -p /etc/target/pr
modprobe -a configfs target_core_iblock iscsi_target_mod
mount -t configfs configfs /sys/kernel/config
disk=/sys/kernel/config/target/core/iblock_0/shared
mkdir -p $disk
echo udev_path=%s >$disk/control
echo 1 >$disk/enable
echo 0123456789abcdef012345678 >$disk/wwn/vpd_unit_serial
group=/sys/kernel/config/target/iscsi/iqn.2026-01.org.example:lab/tpgt_1
mkdir -p $group/lun/lun_0 $group/np/%s:3260
ln -s $disk $group/lun/lun_0/shared
echo 0 >$group/attrib/authentication
for node in %s; do
	acl=$group/acls/iqn.2026-01.org.example:$node
	mkdir -p $acl/lun_0
	ln -s $group/lun/lun_0 $acl/lun_0/shared
	echo 0 >$acl/attrib/nopin_timeout
done
echo 1 >$group/enable`

// attachDisk is the script that logs a node in to the target at an address, now and at each boot.
const attachDisk = `set -e
echo InitiatorName=iqn.2026-01.org.example:$(uname -n) >/etc/iscsi/initiatorname.iscsi
sed -i 's/^node.startup = manual/node.startup = automatic/' /etc/iscsi/iscsid.conf
systemctl add-wants --no-reload sysinit.target iscsid.service open-iscsi.service
systemctl start iscsid.service
iscsiadm --mode discovery --type sendtargets --portal %s
systemctl start open-iscsi.service
until [ -b ` + scenario.SharedDiskPath + ` ]; do sleep 0.2; done
sync`

// diskSizes returns the sizes of a host's extra disks. The one that it shares is the last.
func diskSizes(t scenario.Topology, host string) []int64 {
	if host != t.SharedDisk.Target {
		return t.Disks[host]
	}
	return append(slices.Clone(t.Disks[host]), t.SharedDisk.Size)
}

// shareDisk sets up the topology's shared disk, if it has one.
func (l *Lab) shareDisk(ctx context.Context) error {
	t := l.topology
	if t.SharedDisk.Target == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()

	address, _ := t.Address(t.SharedDisk.Target, t.Links)
	target := l.machines[slices.Index(t.Hosts(), t.SharedDisk.Target)]
	device := fmt.Sprintf("/dev/vd%c", 'b'+len(target.disks)) // after the root disk and the modules
	if err := target.setUp(ctx, fmt.Sprintf(exportDisk, device, address, strings.Join(t.Nodes, " "))); err != nil {
		return err
	}

	results := make(chan error, len(t.Nodes))
	for _, node := range l.machines[:len(t.Nodes)] {
		go func() { results <- node.setUp(ctx, fmt.Sprintf(attachDisk, address)) }()
	}
	for range t.Nodes {
		if err := <-results; err != nil {
			return err
		}
	}
	return nil
}

// setUp runs a script that must succeed.
func (m *Machine) setUp(ctx context.Context, script string) error {
	out, code, err := m.Run(ctx, script)
	if err == nil && code != 0 {
		return fmt.Errorf("on %s: exit code %d:\n%s\n%s", m.name, code, out, tail(m.Console(), 10))
	}
	return err
}

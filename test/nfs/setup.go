package main

import (
	_ "embed"
	"fmt"
)

// What both set-ups have in common.
const (
	virtualIP = "10.77.1.100"
	export    = "/srv/nfs/export"
)

// Conditions on a node, as scripts.
const (
	hasAddress = "ip -o address | grep -qF ' " + virtualIP + "/'"
	inSync     = "grep -q 'cs:Connected .* ds:UpToDate/UpToDate' /proc/drbd"
)

//go:embed pacemaker.txt
var pacemakerSetUp string

// The logical volume below Haven's DRBD device, and its name for dmsetup.
const (
	backingDisk   = "/dev/vg0/r0"
	backingMapper = "vg0-r0"
)

// havenSetUp is a scenario with the commands of docs/how-to/nfs.md, and default timing. The stock units are enabled
// and running, as after the installation of their packages.
const havenSetUp = `lab kernel
nodes n1 n2
witness w1
client %[1]s
packages drbd-utils nfs-kernel-server fio socat xfsprogs lvm2
disk n1 260M
disk n2 260M
config
	cluster = "nfs"
	[nodes]
	n1 = ["10.77.1.11"]
	n2 = ["10.77.1.12"]
	w1 = { addresses = ["10.77.1.13"], witness = true }
%[2]s
run nodes:
	SYSTEMCTL_SKIP_SYSV=1 systemctl enable --now rpcbind.service nfs-server.service nfs-client.target
	vgcreate vg0 /dev/disk/by-id/virtio-disk1
	lvcreate --name r0 --extents 100%%FREE vg0
run all: sync
start all
expect within 1m all online
run n1: haven drbd create r0 /dev/vg0/r0 --fs ext4 %[3]s
run n1: haven configure group nfs "n1 drbddisk::r0 Filesystem::/dev/drbd0::/srv/nfs nfs::/srv/nfs/export::10.77.1.0/24 10.77.1.100/24"
`

const fenceDevice = `	[fencing.strip]
	agent = "fence_strip"
	targets = ["n1", "n2"]
	params = { ip = "10.77.1.1" }
	action = "off"`

var (
	havenWithFenceDevice = fmt.Sprintf(havenSetUp, "c1", fenceDevice, "")
	havenWithWatchdog    = fmt.Sprintf(havenSetUp, "c3 c4", "", "--watchdog")
)

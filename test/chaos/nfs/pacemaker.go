package main

import (
	"fmt"
	"strings"
	"time"

	"haven/test/lab/scenario"
)

// setUpText is a scenario from which a variant is made, so that all of Pacemaker's set-ups share pacemaker.txt. Its
// methods panic if they do not find their text, and TestBenchmarkSetUpsParse calls them all.
type setUpText string

func (t setUpText) cut(separator string) (before, after setUpText) {
	left, right, found := strings.Cut(string(t), separator)
	if !found {
		panic(fmt.Sprintf("test/chaos/nfs/pacemaker.txt no longer contains %q: update test/chaos/nfs/pacemaker.go", separator))
	}
	return setUpText(left), setUpText(right)
}

// replace replaces the first occurrence of old.
func (t setUpText) replace(old, with string) setUpText {
	before, after := t.cut(old)
	return before + setUpText(with) + after
}

// replaceRange replaces everything from the first occurrence of first up to and including the next one of last.
func (t setUpText) replaceRange(first, last, with string) setUpText {
	before, rest := t.cut(first)
	_, after := rest.cut(last)
	return before + setUpText(with) + after
}

// writingMonitor writes a file with direct I/O. Its interval and timeout are those that the agent advises. It fences at
// once, since a stop on a hung disk would only run into its timeout first.
const writingMonitor = `<op id="data-monitor" name="monitor" interval="20s" timeout="40s" on-fail="fence">
	<instance_attributes id="data-monitor-params">
	<nvpair id="data-monitor-level" name="OCF_CHECK_LEVEL" value="20"/>
	</instance_attributes>
	</op>`

// pacemakerMonitoringDRBD is the set-up for hung disks.
func pacemakerMonitoringDRBD(lease time.Duration) string {
	return string(setUpText(pacemakerSetUp(lease)).replaceRange(`<op id="data-monitor"`, "/>", writingMonitor))
}

// pacemakerMonitoringSharedDisk has the file system directly on a shared disk, which only fencing protects.
func pacemakerMonitoringSharedDisk(lease time.Duration) string {
	text := setUpText(pacemakerMonitoringDRBD(lease)).
		replaceRange("disk n1", "disk n2 256M", clientAsTarget).
		replaceRange("file nodes /etc/drbd.d/r0.res", "\n\n", "").
		replaceRange("<clone ", "</clone>", "").
		replaceRange("<rsc_colocation ", "/>", "").
		replaceRange("<rsc_order ", "/>", "").
		replaceRange(`<rsc_location id="no-r0-on-w1"`, "/>", "").
		replace("\tload-drbd\n", "").
		replaceRange("\tdrbdadm create-md", "drbdadm primary r0\n", "run n1:\n").
		replace("\tdrbdadm secondary r0\n", "")
	return strings.ReplaceAll(string(text), "/dev/drbd0", scenario.SharedDiskPath)
}

// awaitOneMember is a step that polls rarely. Pacemaker waits 20 s for other members, and the instruction clock hardly
// advances while the node works.
const awaitOneMember = `run n1 within 5m: until cibadmin --query | grep -q ' join="member"'; do sleep 3; done`

// pacemakerAlone is a cluster of one node, for the instruction clock. It has no portblock.
func pacemakerAlone() string {
	text := setUpText(pacemakerScenario).
		replace("nodes n1 n2\nwitness w1", "nodes n1").
		replaceRange("disk n1", "disk n2 256M", "").
		replaceRange("node {\n\t\t\tname: n2", "10.77.1.13\n\t\t}", "").
		replaceRange("file nodes /etc/drbd.d/r0.res", "\n\n", loneResource).
		replaceRange(`<rsc_location id="no-nfs-on-w1"`, "</constraints>", "</constraints>").
		replaceRange("\tdrbdadm create-md", "drbdadm primary r0\n", promoteLoneResource).
		replace("run nodes:", "run nodes within 5m:").
		replaceRange("expect within", " = 3", awaitOneMember)
	return string(text)
}

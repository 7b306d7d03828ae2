package drbd

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const drbdHelp = `You run "create", "resync", "grow" and "delete" on one node, and they act on
both nodes of the volume through their daemons. After an interruption, run the
same command again. A step that has begun, or a resync, continues meanwhile. See
/usr/share/doc/haven/how-to/drbd.md.

Before "create" or "resync" overwrites a disk, you must confirm that by typing
NODE:DEVICE, or by giving "--overwrite NODE:DEVICE" for each disk. Otherwise the
command exits with 107. These rules apply:

* A disk is overwritten only after a confirmation if it has a signature that
  wipefs knows, DRBD metadata or unknown data, or if its node alone had the
  newest data.
* A disk that looks blank needs a confirmation too, because data can be
  anywhere, and reading terabytes takes hours. The only exception is a disk of
  at most 1 GiB that is all zeros, when the command runs without a terminal.
* A disk is never overwritten if it is in use, unreadable or too small, belongs
  to another DRBD resource, or is attached to a Primary.
* "resync" never overwrites a disk whose peer is not up to date.

--dry-run names the data that would be lost, as far as that is known before the
first step, and shows that step.`

const statusHelp = `Shows the state of this node's DRBD resources (DRBD 8.4 or 9) as the kernel
reports it, with any problems and their fixes. The command needs root, but no
daemon. With --json, each resource has "role", "volumes", "peers", and during a
resync "sync".

Exit codes: 0 healthy, 1 there is a problem, or the state is unknown.`

const createHelp = `Creates a DRBD volume on two nodes. The command checks both nodes, writes
/etc/drbd.d/RESOURCE.res with the first minor number and port that are free on
both, and creates the metadata and the file system. It asks before it overwrites
the disks. After an interruption, run it again; it does not change a volume that
is complete.

Name the nodes if their devices differ, or if the cluster has more than two
nodes. DRBD replicates over the cluster's first link. --link chooses another
network, which does not have to be a cluster link. The command sets DRBD's
"ping-timeout" to "deadtime" minus 1 second, but to at least 1 and at most 10
seconds.

There is no initial sync. Instead, the command lets each disk zero itself, for
about 10 seconds. If a used disk cannot do that, old data in unused blocks
differs between the nodes. This is harmless, but the first "drbdadm verify"
reports it; one "haven drbd resync" fixes it.

On a large disk, the command takes as long as it needs to write DRBD's bitmap
(32 MiB for each TiB) and the journal of the file system. The kernel initializes
the inode tables of ext4 in the background, after the first mount.`

const resyncHelp = `Overwrites the data on NODE with the data of its peer. Use this command after
you have replaced a disk or a host, to recover from a split brain, or to repair
the blocks that "drbdadm verify" has found out of sync. It does not change a
healthy replica. You can run it on any node. If Haven keeps the replicas apart
after a restore from a backup, the command copies every block.

Add DEVICE if the new disk has a different path. A new disk needs a resource
with one volume and internal metadata. A new host gets the resource file from
its peer.

Data is discarded only after you have confirmed that, and never on a Primary.
The command waits until both nodes are UpToDate and the group can be moved. On a
volume from "haven drbd create", the resync may use the whole link, and slows
down to 20 MiB/s while the volume is busy. After an interruption, run the
command again.`

const growHelp = `Grows the DRBD device to the size of the smaller of its two disks, grows a
mounted ext4 or xfs, and waits until the new space is in sync. Until then the
standby cannot take over. After an interruption, run the command again.

You can run it on any node, but one node must be Primary, as it is while the
volume's group is running. The resource must have one volume and internal
metadata.`

const deleteHelp = `Asks for confirmation, takes the resource down on both nodes, and renames its
file to RESOURCE.res.deleted. The command does not write to the disks, and shows
how to mount them. You can run it on any node.

It refuses while a group uses the resource, or while a node is Primary. A node
that is offline keeps the resource, and the exit code is then 1: run the command
again when that node is back.`

const fencePeerHelp = `DRBD calls this handler when a Primary loses its peer, and before a node is
promoted without its peer. The handler returns when the cluster has recorded
that only this node has the newest data. If the group requires fencing, a peer
that does not respond must be fenced first; the handler requests that under the
policy "resource-and-stonith". For a group that requires quorum or fencing,
Haven supplies that policy and this handler, so drbd.conf needs neither. See
/usr/share/doc/haven/how-to/drbd.md.

While the writes of a Primary are frozen and its peer is offline, the handler
waits without a timeout. The writes resume after
"haven node confirm-fenced PEER".

Exit codes, for DRBD: 4 the peer is outdated, 5 it is down, 7 it was fenced. Any
other code means that the state of the peer is unknown, and DRBD does not
continue.`

const unfencePeerHelp = `DRBD calls this handler on a node that has finished a resync. The handler only
logs to syslog, so it is optional. Unlike Pacemaker, Haven sets no constraint
while data is outdated, so there is none to remove: the node can take over as
soon as its disk is UpToDate.`

# /etc/drbd.d/r0.res, the same on both nodes.
# For DRBD 9, move the fencing policy to the net section, and add: options { auto-promote no; }
resource r0 {
	device    /dev/drbd0;
	disk      /dev/vg0/r0;
	meta-disk internal;

	# Before a node writes without its peer, DRBD asks Haven whether that is safe.
	handlers {
		fence-peer "/usr/bin/haven drbd fence-peer";
	}
	options { on-no-data-accessible suspend-io; }
	disk { fencing resource-and-stonith; on-io-error detach; }

	net {
		protocol C;                 # an acknowledged write is on both disks
		timeout 50;                 # in tenths of a second, so 5 s
		ko-count 3;                 # if the peer's disk hangs, continue without it after three timeouts
		after-sb-0pri disconnect;   # never discard data automatically
		after-sb-1pri disconnect;
		after-sb-2pri disconnect;
	}

	on n1 {
		address 192.168.9.11:7788;
	}
	on n2 {
		address 192.168.9.12:7788;
	}
}

package vm

import (
	"fmt"

	"haven/test/lab/scenario"
)

var _ scenario.DiskFaults = (*Machine)(nil)

// HangDisks implements scenario.DiskFaults. QEMU does not throttle a flush without data, so that still completes.
func (m *Machine) HangDisks() error {
	// QEMU lets a request pass if the earlier ones have been paid for. At one byte per second, the lab's own read of a
	// mebibyte holds back all others for twelve days.
	if err := m.limitDisks(1, 0); err != nil {
		return err
	}
	for i := range m.disks {
		read := fmt.Sprintf(`qemu-io %s "aio_read -q 0 1M"`, diskName(i))
		if err := m.monitorCommand("human-monitor-command", arguments{"command-line": read}); err != nil {
			return err
		}
	}
	return nil
}

// ThrottleDisks implements scenario.DiskFaults.
func (m *Machine) ThrottleDisks(requestsPerSecond int) error {
	return m.limitDisks(0, requestsPerSecond)
}

// RestoreDisks implements scenario.DiskFaults.
func (m *Machine) RestoreDisks() error { return m.limitDisks(0, 0) }

// limitDisks sets the limits of each of the scenario's disks; 0 means no limit (QEMU documentation, throttle.txt).
func (m *Machine) limitDisks(bytesPerSecond, requestsPerSecond int) error {
	if len(m.disks) == 0 {
		return fmt.Errorf("%s has no extra disk: add the line \"disk %[1]s SIZE\" to the scenario", m.name)
	}
	for i := range m.disks {
		limits := arguments{
			"device": diskName(i),
			"bps":    bytesPerSecond, "bps_rd": 0, "bps_wr": 0,
			"iops": requestsPerSecond, "iops_rd": 0, "iops_wr": 0,
		}
		if err := m.monitorCommand("block_set_io_throttle", limits); err != nil {
			return err
		}
	}
	return nil
}

// diskName returns QEMU's name and the serial number of one of the scenario's disks, by its index from 0.
func diskName(index int) string { return fmt.Sprintf("disk%d", index+1) }

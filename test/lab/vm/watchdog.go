package vm

import (
	"path/filepath"
	"slices"

	"haven/test/lab/scenario"
)

// watchdogDevice is what a machine needs to have a watchdog. The zero value is a machine without one.
type watchdogDevice struct {
	machineType string   // QEMU's, or empty for the lab's usual one
	args        []string // for QEMU
	drivers     []string // kernel modules, in the order to load them
}

// tcoDrivers begins with the driver of the chipset's bridge, which registers the timer.
var tcoDrivers = []string{"lpc_ich", "iTCO_wdt"}

var watchdogDevices = map[scenario.Watchdog]watchdogDevice{
	scenario.WatchdogI6300ESB: {args: []string{"-device", "i6300esb"}, drivers: []string{"i6300esb"}},
	scenario.WatchdogIB700:    {args: []string{"-device", "ib700"}, drivers: []string{"ib700wdt"}},
	scenario.WatchdogIPMI: {
		args:    []string{"-device", "ipmi-bmc-sim,id=bmc", "-device", "isa-ipmi-kcs,bmc=bmc"},
		drivers: []string{"ipmi_si", "ipmi_watchdog"},
	},
	scenario.WatchdogTCO:        {machineType: "q35", args: []string{"-global", "ICH9-LPC.noreboot=off"}, drivers: tcoDrivers},
	scenario.WatchdogTCONoReset: {machineType: "q35", args: []string{"-global", "ICH9-LPC.noreboot=on"}, drivers: tcoDrivers},
}

func (m *Machine) watchdog() watchdogDevice {
	return watchdogDevices[m.lab.topology.Watchdogs[m.name]]
}

// kernelFlavor returns the flavor of Debian's kernel that has the drivers for a topology.
func kernelFlavor(t scenario.Topology) string {
	if len(t.Watchdogs) > 0 {
		return genericFlavor
	}
	return cloudFlavor
}

// genericDrivers are built into the kernel for clouds. ext4 needs the checksum, but does not depend on its module.
var genericDrivers = []string{"crc32c_generic"}

// kernel returns the lab's kernel, with the drivers that this machine loads at boot.
func (m *Machine) kernel() (*kernel, error) {
	k := m.lab.kernel
	if kernelFlavor(m.lab.topology) == cloudFlavor {
		return k, nil
	}
	modules := slices.Concat(genericDrivers, bootDrivers, m.watchdog().drivers)
	drivers, err := withDependencies(filepath.Join(k.moduleTree, k.release), modules)
	if err != nil {
		return nil, err
	}
	extended := *k
	extended.drivers = drivers
	return &extended, nil
}

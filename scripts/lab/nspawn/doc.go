// Package nspawn is the lab whose hosts have a real systemd: one
// systemd-nspawn container each, which boots in about a second.
//
// A host is a process, mount, host-name and control-group namespace that
// systemd-nspawn makes, with a network namespace that is made here. Its root is an
// overlay over a cached tree (package image): what a host writes to /etc, /usr and
// /var is its disk, and stays when its power is cut; /run does not. Each boot has
// another boot id, as on a machine. All share the kernel of the machine that the
// lab runs on, so there are no modules, block devices, clocks of their own. No unit
// is enabled that was merely installed.
//
// What can be broken, and how it is done:
//
//   - Power cut: the host's ports go down, then process 1 is killed, and with it
//     the kernel kills all others.
//   - Pause: the control group with everything of the host is frozen. Its kernel
//     goes on: it answers ARP, as the one of a suspended machine does not.
//   - A cable is cut: the port on the bridge goes down, the host sees that its
//     carrier is gone.
//
// It needs root, control groups version 2 (beside version 1, too), and Debian's
// systemd-container. Nothing is left behind when the program ends, however it
// does: a guard then ends the hosts and removes their files.
package nspawn

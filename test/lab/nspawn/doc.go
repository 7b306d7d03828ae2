// Package nspawn is the lab whose hosts have a real systemd: one
// systemd-nspawn container each, which boots in about a second.
//
// A host is a process, mount, host-name and control-group namespace that
// systemd-nspawn makes, with a network namespace that is made here. Its root is
// an overlay over a cached tree (package image): /etc, /usr and /var survive a
// power cut; /run does not. Each boot has a new boot id, as on a machine. All
// share the kernel of the machine that the lab runs on, so they have no
// modules or clocks of their own. Units that packages enable on
// installation are disabled.
//
// The faults, and how they are injected:
//
//   - Power cut: the host's ports go down, then process 1 is killed, and with it
//     the kernel kills all others.
//   - Pause: the control group with everything of the host is frozen. Its kernel
//     goes on: it answers ARP, as the one of a suspended machine does not.
//   - A cable is cut: the port on the bridge goes down, the host sees that its
//     carrier is gone.
//   - An extra disk hangs: the FUSE server below its loop device is stopped.
//
// It needs root, cgroup v2 (hybrid mode works) and Debian's systemd-container.
// However the program exits, a guard process kills the hosts and removes their
// files.
package nspawn

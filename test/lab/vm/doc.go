// Package vm builds labs of virtual machines: Debian's own kernel and a real
// systemd under QEMU, without hardware support, so that it runs anywhere. Use
// it to test DRBD, the NFS server, ext4 after a power cut and the kernel's
// watchdog. It implements [haven/test/lab/scenario.Lab].
//
// A program that calls [Open] has to call [Main] first: the same file runs in the
// machines.
//
// # A machine
//
// The root disk is an overlay of an ext4 image made from a root tree
// (test/lab/image); the kernel's modules are a second disk that all
// share; then the scenario's own disks. A power cut loses the guest's page
// cache. The scenario's disks keep every write that reached them, flushed or
// not; the root disk may lose writes that were not flushed.
//
// Debian's packages are fetched once into the user's cache directory;
// afterwards no network is used.
//
// The kernel starts this program as /init. It loads the drivers, mounts the
// disks, gives the machine its name and addresses and executes systemd or, on
// clients, a process 1 that only reaps: a client boots in seconds. Units that
// packages enable on installation are disabled.
//
// A second copy waits on a virtio-serial port for scripts to run and files to
// write ([frame]). It needs no network, so links can be cut at will.
//
// # Faults
//
//   - Power cut: the machine's taps go down, then QEMU is killed.
//   - A machine that resets itself (its watchdog has expired, its kernel has
//     panicked) is off until it is turned on: [Machine.Resets] says when.
//   - Pause: the hypervisor stops the processor. The guest's clocks stop too, as
//     with a machine that is migrated or suspended, so the guest cannot know.
//   - Fencing: a power strip on the links ([StripPort]) switches machines off;
//     /usr/sbin/fence_strip in the machines speaks to it.
//   - A link of a machine is cut: its tap goes down. The guest sees its carrier, and
//     nothing arrives.
//   - A disk hangs or is slow: QEMU throttles it, so the requests stay in flight.
//
// The taps are on bridges in a network namespace of the lab, in which nothing
// else runs; [Lab.Namespace] returns it.
package vm

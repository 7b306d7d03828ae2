// Package lab builds small networks of whole hosts inside one Linux machine,
// to run real daemons in them, break things, and watch from outside.
//
// A [Lab] has one to three links, each an Ethernet bridge in a network
// namespace of its own; nodes, each with its own network, process, mount and
// host-name namespace; and a client on the first link, where the observers run.
// Everything is made through netlink and clone(2): neither root nor iproute2 is
// needed where user namespaces are allowed. Nothing is left behind, not even
// after SIGKILL: when the program that called [Main] ends, every namespace of
// it ends too, and with them processes, interfaces and the files of the nodes,
// which are in memory by default.
//
// The faults, and how they are injected:
//
//   - Power cut: the node's bridge ports go down, then process 1 of its
//     process namespace is killed, with which the kernel kills the rest.
//   - Reboot: a power cut, then new namespaces under a new boot id. Files in
//     the node's directory stay, those in /run and /var/log do not.
//   - A link of a node is cut: its bridge port goes down; the node sees its
//     carrier vanish, the others see nothing.
//   - A path from one node to another is cut, one way, silently: the sender
//     gets a permanent neighbour entry with a hardware address that no host
//     has, for each of the receiver's addresses on that link.
//   - A watchdog resets its node: a stand-in outside of the node, reached through
//     a unix socket, cuts its power when it has not been fed.
//   - A daemon is killed, paused or resumed by signal; a whole node is paused
//     by stopping all its processes. (The node's kernel goes on meanwhile: it
//     answers ARP and lets address lifetimes run out, as a host does whose
//     daemons hang.)
//
// Nodes can fence each other: [FenceAgent] is in every node's PATH and switches
// nodes off and on through [Power], which can be set to fail, hang or be slow.
//
// The observers do not rely on the daemons: [Client.WatchAddress] sends ARP
// requests and records who answers; [Client.Probe] sends datagrams to an
// address and records the gaps; [Node.Addresses] reads a node's kernel.
//
// The packages below this one use the same verbs for hosts: PowerCut, PowerOn,
// Pause, Resume, Cut and Join.
//
//	testcluster  havend on the nodes of a Lab, or on loopback, driven from Go
//	namespaces   a Lab for scenarios
//	nspawn       containers with systemd, for scenarios
//	vm           virtual machines, for scenarios
//	image        the Debian root trees of nspawn and vm
package lab

// Package simulation runs whole clusters in one goroutine: N cores of package
// cluster on simulated nodes with simulated clocks, links, disks and agents.
//
// Everything that happens follows from a seed. Time is a number that jumps from
// one event to the next, so hours pass in seconds, and a run that breaks a rule
// can be repeated, cut down to its shortest script and kept as a test.
//
// The parts:
//
//	world.go          the event queue and the run loop
//	core.go           the core under test
//	node.go           power, the daemon and pauses; the driver of a core
//	clock.go          a node's two clocks: drift, slew, suspend
//	network.go        packets: delay, loss, duplicates, partitions, relaying
//	replays.go        replay attacks
//	disk.go           a node's store: transactions, latency, power cuts, backups
//	data_disk.go      the disks that hold the data of groups, and their hangs
//	restore.go        backups of whole machines
//	snapshot.go       memory snapshots of virtual machines
//	agent.go          the actual state of resources, and the operations on them
//	rehearsal.go      rehearsals, and the gate that hides their sandboxes from the core
//	address*.go       the kernel lifetime and the monitoring of virtual IPs
//	database*.go      replicated databases: servers, clients and the agent
//	drbd*.go          replicated storage: the kernel, the agent and the fence-peer handler
//	storage.go        copy states that a script sets by hand
//	checks.go         service checks and missing dependencies
//	hooks.go          the hooks of groups
//	fencing.go        fence devices
//	watchdog.go       watchdogs
//	ping.go           ping hosts
//	clone.go          cloned machines
//	witness.go        witnesses, and attacks from them
//	operator.go       requests and their results
//	recovery.go       recovery from a lost majority
//	configuration.go  configuration changes
//	timing.go         changes of keepalive and deadtime
//	director.go       virtual services and requests about real servers
//	observer.go       the machines as seen from outside, for test/core/promises
//	rules*.go         the invariants; rules.go lists them all
//	settle.go         what must hold some time after the last fault
//	command*.go       the commands of a script
//	script.go         plays a list of commands
//	transcript.go     scripts with their expected output, for tests and mutants
//
// The rules check the simulated world, not a core's view of it. They must catch
// a core that believes its group stopped while the kernel still has the
// address.
package simulation

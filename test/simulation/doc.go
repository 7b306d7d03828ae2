// Package simulation runs whole clusters in one goroutine: N cores of package
// cluster on simulated nodes with simulated clocks, links, disks and agents.
//
// Everything that happens follows from a seed. Time is a number that jumps from
// one event to the next, so hours pass in seconds, and a run that breaks a rule
// can be repeated, cut down to its shortest script and kept as a test.
//
// The parts:
//
//	world.go      the queue of events and the run loop
//	core.go       the core under test
//	clock.go      a node's two clocks: drift, slew, suspend
//	network.go    packets: delay, loss, doubles, cuts, relaying
//	replays.go    replayed packets
//	disk.go       the store of a node: transactions, slowness, power cuts
//	node.go       power, daemon, freezes; the driver of a core
//	agent.go      resources as they truly are, and the operations on them
//	address.go    the kernel lifetime of addresses
//	database*.go  the servers of replicated databases, their clients and their agent
//	history.go    the writes that such a server has
//	copies.go     what replicated storage says of its copies
//	checks.go     checked services
//	fencing.go    fence devices
//	watchdog.go   watchdogs and ping hosts
//	operator.go   orders and their results
//	configuration.go, director.go
//	              changes of the configuration, and orders about real servers
//	rules*.go     what must always hold in the simulated world
//	after.go      groups that run after others
//	down.go       no group is down longer than its cause
//	settle.go     what must hold some time after the last fault
//	command*.go   the commands of a script
//	script.go     a repeatable run
//	draw*.go      a script drawn from a seed
//	campaign.go   many seeds, several at once
//	shrink.go     the shortest script that still fails
//	transcript.go scripts with their expected output, for tests
//	library.go    plays many of these, for the mutants
//
// The rules check the simulated world, not a core's view of it. They must catch
// a core that believes its group stopped while the kernel still has the
// address.
package simulation

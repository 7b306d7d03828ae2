// Package e2e holds the end-to-end tests: real daemons on the hosts of a lab,
// real addresses, real processes, real faults. The tests do not trust a
// daemon's own status: addresses are read from the kernels and asked for with
// ARP, services are found by their processes.
// Only the tests named TestLoopback… also run where namespaces are forbidden.
//
//	make -C test e2e E2E_RUN=TestPowerCut
//
// `make -C test e2e` runs all of them, and `make test` those that quick_test.go lists.
//
// The programs are built for the tests unless HAVEN_E2E_PROGRAMS names a
// directory that holds havend and haven; with HAVEN_E2E_RACE set they are built
// with the race detector. A daemon that races or panics fails its test.
package e2e

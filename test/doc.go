// Package test is the home of the tests that span several packages, and of their tools: the simulator (core), real
// daemons in namespaces, containers and virtual machines (lab, scenarios, chaos), the benchmarks (bench), and the checks
// of the repository itself (repository). `make -C test` lists what can be run.
package test

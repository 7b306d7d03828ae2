// Package stores tests that the current code opens what the daemons of each release have stored. Its samples are the
// state directories of a node and of a witness after the scenario decisions.txt: HOST-log.tar.gz has the operator's
// decisions as entries of the log, and HOST-snapshot.tar.gz has them in a snapshot.
//
// `make -C test pin-release` adds the samples of a release, with the program in the folder record.
package stores

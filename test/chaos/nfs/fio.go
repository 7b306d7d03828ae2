package main

import (
	"fmt"
	"strings"
)

// A pass of fio writes every block of a file, and then reads it back. Even passes write the next of fioFiles files
// through the page cache, which uses unstable writes and COMMIT; fio drops that cache before it verifies. Odd passes
// overwrite the same file with direct I/O.
const (
	fioFiles  = 32
	fioBlocks = 128
)

var fioCommand = fmt.Sprintf("fio --thread --clocksource=clock_gettime --disk_util=0 --output-format=terse "+
	"--rw=randwrite --bs=8k --size=%dk --fallocate=none --verify=pattern --verify_fatal=1 --verify_state_save=0",
	8*fioBlocks)

// coarseTimers precedes fio in a script. fio wakes up every 10 ms, and that takes an eighth of a processor to emulate.
const coarseTimers = "echo 100000000 >/proc/$$/timerslack_ns; "

// fioJob names the file and the data of a pass. Each block contains its offset and the number of the pass: a checksum
// would also accept the old block after a lost overwrite.
func fioJob(prefix string, pass int) string {
	return fmt.Sprintf(" --name=pass%d --filename=%s-%d --verify_pattern=0x%08x%%o", pass, prefix, pass/2%fioFiles, pass+1)
}

// fioPass returns the command for a pass, numbered from 0, over the files with a prefix. Its rate leaves the emulated
// machines time for their heartbeats.
func fioPass(prefix string, pass int) string {
	mode := " --fsync=8 --end_fsync=1"
	if pass%2 == 1 {
		mode = " --direct=1"
	}
	return fioCommand + " --rate_iops=,6" + mode + fioJob(prefix, pass)
}

// fioVerify returns the command that checks every file, after that many passes.
func fioVerify(prefix string, passes int) string {
	var jobs strings.Builder
	last := passes - 1
	for pass := range passes {
		overwritten := pass%2 == 0 && pass < last
		reused := pass/2+fioFiles <= last/2
		if !overwritten && !reused {
			jobs.WriteString(fioJob(prefix, pass))
		}
	}
	return fioCommand + " --verify_only --allow_file_create=0 --stonewall" + jobs.String()
}

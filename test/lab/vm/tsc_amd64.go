package vm

import (
	"fmt"
	"sync"
	"time"
)

// readTSC returns the processor's time stamp counter, which QEMU passes on to its machines.
func readTSC() uint64

// clockParameters returns the kernel parameters that tell a machine the rate of its time stamp counter
// (kernel-parameters.txt). Its own calibration is unreliable when the host is overloaded.
// With a wrong result its clock drifts, until the kernel changes to the HPET, which is much slower to read.
var clockParameters = sync.OnceValue(func() string {
	begin, first := sampleTSC()
	time.Sleep(100 * time.Millisecond)
	end, last := sampleTSC()
	kHz := float64(last-first) / end.Sub(begin).Seconds() / 1000
	return fmt.Sprintf(" tsc_early_khz=%.0f tsc=nowatchdog", kHz)
})

// sampleTSC reads the clock and the counter together. Of several attempts it takes the fastest, which was
// not interrupted.
func sampleTSC() (at time.Time, count uint64) {
	fastest := time.Hour
	for range 10 {
		before := time.Now()
		now := readTSC()
		if took := time.Since(before); took < fastest {
			fastest = took
			at = before
			count = now
		}
	}
	return at, count
}

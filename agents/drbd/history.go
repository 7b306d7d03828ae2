package drbd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// history tells why a resource is disconnected or Diskless, which DRBD reports only in the kernel log. That log
// outlives the daemon, and ends with a reboot. If the log was overwritten, the history is zero, and Haven neither
// connects nor attaches the resource.
type history struct {
	cause         disconnectCause
	neverDetached bool // the log goes back to when the resource came up, and no disk was detached since
	diskFailed    bool // DRBD detached a disk after an I/O error, and none was attached since
}

// disconnectCause is why a resource is disconnected.
type disconnectCause int

const (
	causeUnknown disconnectCause = iota // includes drbdadm disconnect
	causeSplitBrain
	causeNoAddress      // this node's address was missing, as in a network restart
	causeNeverConnected // drbdadm up did not get that far
	causeRejected       // the handshake failed, for example because a paused owner was still Primary
)

// history reads a resource's history from the kernel log.
func (k *Kernel) history(s *Status) history {
	var h history
	log, err := k.kernelLog()
	if err != nil {
		return h // no kernel log, as in a container
	}
	prefixes := s.logPrefixes()
	for line := range strings.Lines(string(log)) {
		if containsAny(line, prefixes...) {
			h.observe(line)
		}
	}
	return h
}

// observe applies one line of the kernel log.
func (h *history) observe(line string) {
	switch {
	case strings.Contains(line, "Starting worker thread"):
		h.cause = causeNeverConnected
		h.neverDetached = true
	case strings.Contains(line, "Local IO failed"):
		h.diskFailed = true
	case strings.Contains(line, "disk( Diskless -> Attaching"):
		h.diskFailed = false
	case containsAny(line, "disk( Failed -> Diskless", "disk( Detaching -> Diskless", "disk( Negotiating -> Diskless"):
		h.neverDetached = false
	case containsAny(line, "Split-Brain detected but unresolved", "Unrelated data"):
		h.cause = causeSplitBrain
	case containsAny(line, "-> Connected", "-> WFBitMap"):
		h.cause = causeUnknown
	case h.cause == causeSplitBrain:
		// Only a successful handshake ends a split brain.
	case containsAny(line, "bind before connect failed, err = -99", "bind before listen failed, err = -99"):
		h.cause = causeNoAddress
	case containsAny(line, "WFReportParams -> Disconnecting", "error receiving Report"):
		h.cause = causeRejected
	case containsAny(line, "[connect-failed]", "[receive-disconnect]", "error receiving P_"):
		// DRBD 9 has no state for the handshake. Only these tags tell a failed handshake from drbdadm disconnect.
		h.cause = causeRejected
	case containsAny(line, "StandAlone -> Unconnected", "-> WFConnection", "-> Connecting"):
		h.cause = causeUnknown
	}
}

func containsAny(s string, substrings ...string) bool {
	return slices.ContainsFunc(substrings, func(sub string) bool { return strings.Contains(s, sub) })
}

// logPrefixes returns the forms in which the kernel log names the resource: "drbd r0: …" and "block drbd0: …"
// in DRBD 8.4, "drbd r0/0 drbd0 n2: …" in DRBD 9.
func (s *Status) logPrefixes() []string {
	name := "drbd " + s.Resource
	prefixes := []string{name + ":", name + " ", name + "/"}
	for _, minor := range s.minors {
		prefixes = append(prefixes, fmt.Sprintf("block drbd%d:", minor))
	}
	return prefixes
}

// maxLogRecord is the size of the longest record in /dev/kmsg, in bytes.
const maxLogRecord = 8192

// kernelLog reads the kernel's ring buffer from /dev/kmsg without blocking (Documentation/ABI/testing/dev-kmsg).
// An os.File would wait for the next record.
func (k *Kernel) kernelLog() ([]byte, error) {
	fd, err := unix.Open(k.path("/dev/kmsg"), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)

	var all []byte
	record := make([]byte, maxLogRecord)
	for len(all) < 4<<20 {
		n, err := unix.Read(fd, record)
		switch {
		case errors.Is(err, unix.EPIPE), errors.Is(err, unix.EINTR): // EPIPE: records were overwritten during the read
			continue
		case errors.Is(err, unix.EAGAIN), n == 0:
			return all, nil
		case err != nil:
			return nil, err
		}
		all = append(all, record[:n]...)
		if record[n-1] != '\n' {
			all = append(all, '\n')
		}
	}
	return all, nil
}

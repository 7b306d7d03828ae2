package drbd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// splitBrainAdvice detects a split brain, in which both nodes were Primary while disconnected and
// DRBD refuses to reconnect them. It returns recovery instructions, or "" if none is visible
// here. Only the kernel log records a split brain; once that is overwritten, StandAlone is
// the only sign.
func (k *Kernel) splitBrainAdvice(s *Status) string {
	for i := range s.Peers {
		p := &s.Peers[i]
		disconnected := p.Connection == standAlone || p.Connection == "WFConnection" || p.Connection == "Connecting"
		if !disconnected {
			continue
		}
		if k.disconnectCause(s) == causeSplitBrain {
			return fmt.Sprintf("SPLIT BRAIN: this node and %s have both written while disconnected, and DRBD refuses to reconnect them. %s",
				p.name(), k.splitBrainRecovery(s, p))
		}
		if p.Connection == standAlone {
			return fmt.Sprintf("after a drbdadm disconnect, run drbdadm connect %s; if the connection drops again, it is a split brain. %s",
				s.Resource, k.splitBrainRecovery(s, p))
		}
	}
	return ""
}

// splitBrainSuffix formats splitBrainAdvice as a suffix for a reason.
func splitBrainSuffix(k *Kernel, s *Status) string {
	if text := k.splitBrainAdvice(s); text != "" {
		return "; " + text
	}
	return ""
}

// splitBrainRecovery lists the commands that resolve a split brain, and the node for each. They
// discard the changes of the node that is not Primary.
func (k *Kernel) splitBrainRecovery(s *Status, p *Peer) string {
	discard := strings.Join(k.discardCommands(s), "; ")
	if !s.Primary() {
		return fmt.Sprintf("On the node whose changes are to be discarded: %s; "+
			"then on the node whose data is to be kept: drbdadm connect %s%s", discard, s.Resource, harmlessErrors)
	}
	victim := p.Name
	if victim == "" {
		victim = "the other node"
	}
	return fmt.Sprintf("To keep this node's data and discard the changes of %s, on %s: %s; "+
		"then on this node: drbdadm connect %s%s", p.name(), victim, discard, s.Resource, harmlessErrors)
}

// harmlessErrors explains the harmless errors of two commands, which depend on which node is StandAlone.
const harmlessErrors = ` ("unknown connection" from disconnect: it was not connected; an error of connect: it is connecting already)`

// discardCommands returns the commands for the node that discards its changes. Sources: drbd.conf(5)
// of 8.4 and 9, and drbdadm(8) of 8.3 for the older syntax.
func (k *Kernel) discardCommands(s *Status) []string {
	connect := "drbdadm connect --discard-my-data " + s.Resource
	if strings.HasPrefix(s.Version, "8.") && !strings.HasPrefix(s.Version, "8.4") {
		connect = "drbdadm -- --discard-my-data connect " + s.Resource
	}
	return []string{"drbdadm secondary " + s.Resource, "drbdadm disconnect " + s.Resource, connect}
}

// disconnectCause is why a resource is disconnected, according to the kernel log.
type disconnectCause int

const (
	causeUnknown disconnectCause = iota
	causeSplitBrain
	causeNoAddress // this node's address was missing
)

// disconnectCause returns the latest cause in the kernel log. It is causeUnknown if the resource
// is connected, was disconnected normally, or the cause is unknown.
func (k *Kernel) disconnectCause(s *Status) (cause disconnectCause) {
	log, err := k.kernelLog()
	if err != nil {
		return causeUnknown // no kernel log, as in a container
	}
	for line := range bytes.Lines(log) {
		text := string(line)
		if !s.isSubjectOf(text) {
			continue
		}
		switch {
		case strings.Contains(text, "Split-Brain detected but unresolved"):
			cause = causeSplitBrain
		case strings.Contains(text, "bind before ") && strings.Contains(text, "failed, err = -99"): // EADDRNOTAVAIL
			cause = causeNoAddress
		case strings.Contains(text, "-> Connected )"),
			strings.Contains(text, "-> Connected)"),
			strings.Contains(text, "Starting worker thread"),
			cause == causeNoAddress && strings.Contains(text, "-> WFConnection )"):
			cause = causeUnknown
		}
	}
	return cause
}

// isSubjectOf reports whether a line of the kernel's log is about the resource:
// "block drbd0: …" and "drbd r0: …" of 8.4, "drbd r0/0 drbd0 n2: …" of 9.
func (s *Status) isSubjectOf(line string) bool {
	for _, separator := range []string{":", " ", "/"} {
		if strings.Contains(line, "drbd "+s.Resource+separator) {
			return true
		}
	}
	for _, d := range s.Volumes {
		if strings.Contains(line, fmt.Sprintf("block drbd%d:", d.Minor)) {
			return true
		}
	}
	return false
}

// kernelLog reads the kernel's ring buffer from /dev/kmsg without blocking
// (Documentation/ABI/testing/dev-kmsg).
func (k *Kernel) kernelLog() ([]byte, error) {
	f, err := os.OpenFile(k.path("/dev/kmsg"), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("read the kernel's log: %w", err)
	}
	defer f.Close()
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("read the kernel's log: %w", err)
	}

	var all []byte
	record := make([]byte, 8192)
	var readErr error
	err = raw.Read(func(fd uintptr) bool {
		for len(all) < 4<<20 {
			n, err := unix.Read(int(fd), record)
			switch {
			case errors.Is(err, unix.EPIPE): // records were overwritten during the read
				continue
			case errors.Is(err, unix.EINTR):
				continue
			case errors.Is(err, unix.EAGAIN):
				return true
			case err != nil:
				readErr = err
				return true
			case n == 0:
				readErr = io.EOF
				return true
			}
			all = append(all, record[:n]...)
			if record[n-1] != '\n' {
				all = append(all, '\n')
			}
		}
		return true
	})
	if err == nil && readErr != nil && !errors.Is(readErr, io.EOF) {
		err = readErr
	}
	if err != nil {
		return nil, fmt.Errorf("read the kernel's log: %w", err)
	}
	return all, nil
}

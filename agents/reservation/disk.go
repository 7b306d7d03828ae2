package reservation

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/process"
)

const (
	program = "sg_persist"
	// writeExclusive is the type of reservation under which only its holder writes. The types for multipath let every
	// registered host write, and any host can register: a former owner too.
	writeExclusive = "--prout-type=1"
	// commandLifetime limits a command that nobody waits for any longer.
	commandLifetime = 10 * time.Minute
	// maxAttempts limits the repetitions after a unit attention or a transport error, or after a race with another node.
	maxAttempts = 8
)

// Exit codes of sg3_utils(8).
const (
	exitIllegalRequest = 5
	exitUnitAttention  = 6
	exitInvalidOpcode  = 9
	exitConflict       = 24
	exitTransportError = 35
)

const ownIdentity = "each node has its own iSCSI initiator name (/etc/iscsi/initiatorname.iscsi) or adapter"

var (
	errConflict    = diag.New("reservation conflict")
	errSilent      = diag.New("the storage is not responding")
	errUnsupported = diag.New("it does not support persistent reservations that outlast a restart of the storage (APTPL)")
	errSameHost    = diag.New("the storage cannot tell this node from the reservation holder: make sure that " + ownIdentity)
	errInUse       = diag.New("this node has the disk open without the reservation, and may have cached old data: " +
		"unmount and deactivate what lsblk shows on it, and turn off its activation at boot")
)

// disk sends commands to one SCSI disk. It is safe for concurrent use.
type disk struct {
	path   string
	runner process.Runner
	gate   blocking.Gate // for the commands
}

// take gets the reservation for a key. A pause at any point is safe, because a preemption names the key to remove: if a
// later owner has come in between, the preemption has no effect.
func (d *disk) take(ctx context.Context, own key, checkUnused func(path string) error) error {
	for range maxAttempts {
		holder, err := d.holder(ctx)
		if err != nil {
			return err
		}
		if err := own.checkSuccessor(holder); err != nil {
			return diag.Errorf("%w; only if no other machine uses the disk, run %[2]s --out --register-ignore --param-sark=1 %[3]s && "+
				"%[2]s --out --clear --param-rk=1 %[3]s", err, diag.Own(program), diag.Own(d.path))
		}
		heldHere, err := d.isHeldHere(ctx, holder, own)
		if err == nil && !heldHere {
			err = checkUnused(d.path)
		}
		if err != nil {
			return err
		}

		// A new session, as after a boot, has no registration. The holder's existing registration only gets the new
		// key.
		if _, err := d.run(ctx, "--out", "--register-ignore", "--param-aptpl", "--param-sark="+own.String()); err != nil {
			return err
		}
		if holder != noKey && !heldHere {
			_, err := d.run(ctx, "--out", "--preempt-abort", writeExclusive, "--param-rk="+own.String(), "--param-sark="+holder.String())
			if err != nil && !errors.Is(err, errConflict) {
				return err
			}
		}
		if _, err := d.reserve(ctx, own); err != nil {
			return err
		}
		if held, err := d.isHeldBy(ctx, own); held || err != nil {
			return err
		}
	}
	return errConflict
}

// isHeldHere reports whether the holder is this node's connection. If this connection has another node's key, the
// storage sees both nodes as one initiator, and the reservation would stop neither.
func (d *disk) isHeldHere(ctx context.Context, holder, own key) (bool, error) {
	if holder == noKey {
		return false, nil
	}
	held, err := d.reserve(ctx, holder)
	switch {
	case holder.node() == own.node():
		return held, nil // LIO answers a new session of the holder's host with an error, not a conflict
	case held:
		return false, errSameHost
	case err != nil:
		return false, diag.Errorf("cannot verify that %s: %w", diag.Own(ownIdentity), err)
	}
	return false, nil
}

// isHeldBy reports whether this node can still write. The key alone does not tell: after a new login, the key belongs
// to a session that is gone.
func (d *disk) isHeldBy(ctx context.Context, own key) (bool, error) {
	holder, err := d.holder(ctx)
	if err != nil || holder != own {
		return false, err
	}
	return d.reserve(ctx, own)
}

// reserve takes a free disk, and reports whether this connection now holds the disk with that key. On a reserved disk,
// the command changes nothing.
func (d *disk) reserve(ctx context.Context, k key) (bool, error) {
	_, err := d.run(ctx, "--out", "--reserve", writeExclusive, "--param-rk="+k.String())
	if errors.Is(err, errConflict) {
		return false, nil
	}
	return err == nil, err
}

// holder returns the key of the reservation, or noKey.
func (d *disk) holder(ctx context.Context) (key, error) {
	const header = 8 // the generation, and the length of the rest
	data, err := d.read(ctx, "--read-reservation")
	switch {
	case err != nil || len(data) == header:
		return noKey, err
	case len(data) < header+8 || binary.BigEndian.Uint64(data[header:]) == 0:
		return noKey, diag.New("another program has reserved it for all registered hosts")
	}
	return key(binary.BigEndian.Uint64(data[header:])), nil
}

// checkPersistence returns an error unless the reservation can outlast a restart of the storage.
func (d *disk) checkPersistence(ctx context.Context) error {
	data, err := d.read(ctx, "--report-capabilities")
	if err == nil && data[2]&1 == 0 { // PTPL_C
		return errUnsupported
	}
	return err
}

// read returns the response to a PERSISTENT RESERVE IN, which has at least eight bytes.
func (d *disk) read(ctx context.Context, action string) ([]byte, error) {
	dump, err := d.run(ctx, "--in", action, "--hex", "--hex")
	if err != nil {
		return nil, err
	}
	var digits strings.Builder
	for line := range strings.Lines(dump) {
		_, bytes, _ := strings.Cut(strings.TrimSpace(line), " ") // after the offset
		digits.WriteString(strings.ReplaceAll(bytes, " ", ""))
	}
	data, err := hex.DecodeString(digits.String())
	if err != nil || len(data) < 8 {
		return nil, diag.Errorf("unexpected output of %s: %q", program, dump)
	}
	return data, nil
}

// run runs the program, and returns its output. A disk reports events such as a preemption by rejecting the next
// command with a unit attention, so that command is repeated. A command that the connection has lost is repeated too,
// because the next attempt waits for the connection.
func (d *disk) run(ctx context.Context, args ...string) (string, error) {
	// Closing a disk that was opened for writing would make udev scan it.
	command := process.Command{Path: process.Find(program), Args: append(args, "--no-inquiry", "--readonly", d.path), SeparateStdout: true}
	for attempt := 1; ; attempt++ {
		out, err := d.runDetached(ctx, command)
		switch {
		case err != nil:
			return "", err
		case isRepeatable(out) && attempt < maxAttempts:
			continue
		case isRepeatable(out):
			return "", diag.Errorf("%s has failed %d times: %s", program, attempt, out.Tail())
		case out.Exit == 0:
			return out.Stdout, nil
		case out.Exit == exitConflict:
			return "", errConflict
		case out.Exit == exitIllegalRequest || out.Exit == exitInvalidOpcode:
			return "", diag.Errorf("%w: %s", errUnsupported, out.Tail())
		default:
			return "", diag.Errorf("%s has failed with exit code %d: %s", program, out.Exit, out.Tail())
		}
	}
}

// isRepeatable reports whether a command has met a unit attention or a transport error. After the latter, sg3_utils
// 1.46 exits with 0 and prints an empty response, which looks like a free disk. Only its standard error differs.
func isRepeatable(out process.Output) bool {
	hasComplained := len(out.All) > len(out.Stdout)
	return out.Exit == exitUnitAttention || out.Exit == exitTransportError || out.Exit == 0 && hasComplained
}

// runDetached runs a command that may outlive the context. While the storage is unreachable, not even SIGKILL ends a
// command, and as a program of the operation, the command would get a healthy group blocked. The next command waits for
// the previous command to end.
func (d *disk) runDetached(ctx context.Context, command process.Command) (process.Output, error) {
	out, err := blocking.CallGated(ctx, &d.gate, func(ctx context.Context) (process.Output, error) {
		detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandLifetime)
		defer cancel()
		return d.runner.Run(detached, command)
	})
	if err != nil && ctx.Err() != nil {
		return process.Output{}, errSilent
	}
	return out, err
}

// checkUnused returns an error if a file system, a volume or an array is on the disk. Their cached data is from before
// another node's writes, and they would write that data back. checkUnused also empties the disk's own cache.
func checkUnused(path string) error {
	f, err := os.OpenFile(path, os.O_RDONLY|os.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		return errInUse
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlSetInt(int(f.Fd()), unix.BLKFLSBUF, 0)
}

package checks

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"haven/internal/diag"
	"haven/internal/process"
)

// maxDatagram exceeds the size of any answer to a check. Longer
// datagrams are truncated.
const maxDatagram = 8 << 10

// exchangeDatagram sends a UDP packet and waits for an answer. In case of loss it resends after one and two thirds of
// the time that ctx has left; the first answer decides. accept gets each datagram and returns answer = false for an
// unrelated datagram, such as a late or forged reply. The error from accept is reported if no real answer arrives.
func exchangeDatagram(ctx context.Context, conn net.Conn, packet []byte, accept func([]byte) (answer bool, err error)) error {
	start := time.Now()
	timeout := process.Remaining(ctx)
	var stray error
	buf := make([]byte, maxDatagram)
	for try := 1; try <= 3; try++ {
		if _, err := conn.Write(packet); err != nil {
			return err
		}
		until := start.Add(timeout * time.Duration(try) / 3)
		for {
			if err := conn.SetReadDeadline(until); err != nil {
				return err
			}
			if err := ctx.Err(); err != nil { // the new deadline may have overwritten a cancellation
				return noAnswerError(err, stray)
			}
			n, err := conn.Read(buf)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return err
			}
			answer, err := accept(buf[:n])
			if answer {
				return err
			}
			stray = err
		}
	}
	return noAnswerError(context.DeadlineExceeded, stray)
}

// noAnswerError returns the error for a missing answer, mentioning any stray
// packet.
func noAnswerError(err, stray error) error {
	if stray == nil {
		return err
	}
	return diag.Errorf("%s, only unrelated packets: %s", describeError(err), stray.Error())
}

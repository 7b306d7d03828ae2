package database

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"

	"haven/cluster/replication"
	"haven/internal/backupstream"
)

// AnswerBackup ends only when it is told to.
func (f *fake) AnswerBackup(ctx context.Context, _ backupstream.Request, pipe *os.File) error {
	_, err := pipe.WriteString("data")
	<-ctx.Done()
	return errors.Join(err, context.Cause(ctx))
}

func TestOnlyThePrimarySendsABackup(t *testing.T) {
	f := newFake(t, replication.RolePrimary)
	d, err := f.agent.database(resource)
	if err != nil {
		t.Fatal(err)
	}
	setDuty := func(duty replication.Duty) {
		d.stateMu.Lock()
		defer d.stateMu.Unlock()
		d.assigned.Duty = duty
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	// fetch takes the lead away as soon as data arrives.
	fetch := func() (got int, err error) {
		go func() {
			if conn, err := listener.Accept(); err == nil {
				defer conn.Close()
				_, _ = conn.Read(make([]byte, 1))
				f.agent.ServeBackup(conn)
			}
		}()
		r, w := io.Pipe()
		fetched := make(chan error, 1)
		go func() {
			defer w.Close()
			fetched <- backupstream.Fetch(t.Context(), listener.Addr().(*net.TCPAddr).AddrPort(), d.name, d.password(), backupstream.Backup, w)
		}()
		got, _ = r.Read(make([]byte, 100))
		setDuty(replication.Follow)
		return got, <-fetched
	}

	setDuty(replication.Follow)
	if got, err := fetch(); got > 0 || err == nil {
		t.Errorf("a replica has sent %d bytes: %v", got, err)
	}
	setDuty(replication.Lead)
	if got, err := fetch(); got == 0 || err == nil {
		t.Errorf("a primary that is replaced has sent %d bytes: %v", got, err)
	}
}

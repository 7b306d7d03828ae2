package main

import (
	"strings"
	"syscall"
	"testing"
)

// fakeServer has one file and its lock.
type fakeServer struct {
	holder string
	number uint64
	err    error
}

type fakeFile struct {
	*fakeServer
	client string
}

func (f fakeFile) tryLock() (bool, error) {
	if f.holder == "" {
		f.holder = f.client
	}
	return f.holder == f.client, nil
}

func (f fakeFile) unlock() error {
	f.holder = ""
	return nil
}

func (f fakeFile) read() (uint64, error) { return f.number, nil }

func (f fakeFile) write(number uint64) error {
	f.number = number
	return f.err
}

// compete lets two clients take five steps each.
func compete(l *lock, server *fakeServer) error {
	for range 5 {
		for _, client := range []string{"c3", "c4"} {
			if err := l.step(client, fakeFile{server, client}, &progress{}); err != nil {
				return err
			}
		}
	}
	return nil
}

func TestALockIsHeldUntilItsHandOver(t *testing.T) {
	l := &lock{}
	server := &fakeServer{}
	for i, want := range []string{"c3", "c4", "c3"} {
		before := l.state()
		if err := compete(l, server); err != nil {
			t.Fatal(err)
		}
		got := l.state()
		if got.holder != want || got.grants != i+1 || got.refusals == before.refusals || got.counter == before.counter {
			t.Fatalf("got %+v, want %s to write while its rival is refused", got, want)
		}
		l.handOver()
	}
}

func TestABusyLockKeepsChangingHands(t *testing.T) {
	l := &lock{busy: true}
	if err := compete(l, &fakeServer{}); err != nil || l.state().grants < 3 {
		t.Errorf("%+v, %v", l.state(), err)
	}
}

func TestTheAuditFindsViolations(t *testing.T) {
	for want, fault := range map[string]func(*fakeServer){
		"two holders":        func(s *fakeServer) { s.holder = "" },
		"lost write":         func(s *fakeServer) { s.number-- },
		"input/output error": func(s *fakeServer) { s.err = syscall.EIO },
		"stale":              func(s *fakeServer) { s.err = syscall.ESTALE },
	} {
		l := &lock{}
		server := &fakeServer{}
		if err := compete(l, server); err != nil {
			t.Fatal(err)
		}
		fault(server)
		if err := compete(l, server); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

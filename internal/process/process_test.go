package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	p, err := parse(7, []byte("7 (a b) (c)) S 1 5 6 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 4711 8 9\n"))
	want := Process{ID: ID{7, 4711}, Parent: 1, Group: 5, Session: 6, State: 'S', Threads: 1, Command: "a b) (c)"}
	if err != nil || p != want {
		t.Errorf("got %+v, %v, want %+v", p, err, want)
	}
	for _, s := range []string{"", "7", "7 (x", "7 (x) S 1 2", "7 )x( S 1 2 3", "7 (x) S a 5 6 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 4711"} {
		if p, err := parse(7, []byte(s)); err == nil {
			t.Errorf("%q: got %+v", s, p)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("7 (a b) (c)) S 1 5 6 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 4711 8 9\n"))
	f.Add([]byte("7 () "))
	f.Fuzz(func(t *testing.T, b []byte) { _, _ = parse(7, b) })
}

func TestSelf(t *testing.T) {
	p, err := Read(os.Getpid())
	if err != nil || p.Parent != os.Getppid() || p.Start > Ticks() || Ticks()-p.Start > 100*3600 {
		t.Errorf("got %+v, %v at %d", p, err, Ticks())
	}
	if p.Exited() {
		t.Error("I have ended")
	}
	other := p.ID
	other.Start--
	if !other.Exited() {
		t.Error("an earlier process of my number lives")
	}
	if err := other.Signal(syscall.SIGKILL); err != nil { // would end the test
		t.Error(err)
	}
}

func TestWait(t *testing.T) {
	cmd := exec.Command("sleep", "600")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p, err := Read(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := p.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("waited for a living process: %v", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- p.Wait(t.Context()) }()
	if err := p.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(5 * time.Second):
		t.Fatal("its end was not noticed")
	}
	if !p.Exited() { // a zombie: not reaped yet
		t.Error("a zombie counts as alive")
	}
	cmd.Wait()
	if err := p.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	if err := p.Signal(syscall.SIGKILL); err != nil {
		t.Error(err)
	}
}

// Linux 6.1 answers so for a leader that has ended while its session lives.
func TestAnInvalidNumberIsGoneOnlyIfItsProcessIs(t *testing.T) {
	p, err := Read(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	earlier := ID{PID: p.PID, Start: p.Start - 1}
	if p.gone(syscall.EINVAL) || !earlier.gone(syscall.EINVAL) {
		t.Error("only a process that has ended is gone")
	}
}

func TestEndOfNothing(t *testing.T) {
	left, err := Scope{Variable: "HAVEN_OPERATION=no such operation", Since: Ticks()}.Kill(t.Context())
	if len(left) > 0 || err != nil {
		t.Errorf("got %v, %v", left, err)
	}
}

// TestSessionOfAMember marks only the leader of a session: a process of it that
// has lost its parent and its environment belongs to it all the same.
func TestSessionOfAMember(t *testing.T) {
	since := Ticks()
	cmd := exec.Command("/bin/sh", "-c", "( env -i sleep 600 & ); echo; exec sleep 600")
	cmd.Env = []string{"HAVEN_TEST=session of a member"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	s := Scope{Variable: "HAVEN_TEST=session of a member", Since: since}
	members, err := s.Members()
	if err != nil || len(members) != 2 {
		t.Errorf("got %v, %v, want two", members, err)
	}
	if left, err := s.Kill(t.Context()); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
	cmd.Wait()
	for _, p := range members {
		if !p.Exited() {
			t.Errorf("%s is alive", p)
		}
	}
}

// TestScopeHasABeginning: a process older than a scope is not part of it, whatever its session.
func TestScopeHasABeginning(t *testing.T) {
	p, err := Read(os.Getppid())
	if err != nil {
		t.Skip(err)
	}
	members, err := Scope{Sessions: []ID{{PID: p.Session}}, Since: Ticks() + 100}.Members()
	if err != nil || len(members) > 0 {
		t.Errorf("got %v, %v", members, err)
	}
}

// TestNumberOfASessionComesAgain: the leader of a session that reuses the id of one that
// has ended is an unrelated process, such as a database that was started meanwhile.
func TestNumberOfASessionComesAgain(t *testing.T) {
	cmd := exec.Command("/bin/sleep", "600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	p, err := Read(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		leader ID
		want   int
	}{{p.ID, 1}, {ID{p.PID, p.Start - 1}, 0}} {
		if members, err := (Scope{Sessions: []ID{c.leader}}).Members(); err != nil || len(members) != c.want {
			t.Errorf("the session of %+v: got %v, %v, want %d", c.leader, members, err, c.want)
		}
	}
}

// TestMemberThatExecutes: the environment of a process reads as empty during execve(2). A stop must not overlook it.
func TestMemberThatExecutes(t *testing.T) {
	s := Scope{Variable: "HAVEN_TEST=member that executes", Since: Ticks()}
	const again = `exec /bin/sh -c "$0" "$0"`
	cmd := exec.Command("/bin/sh", "-c", again, again)
	cmd.Env = []string{"LONG=" + strings.Repeat("x", 2000), s.Variable}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	p, err := Read(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 500 {
		if has, err := s.hasVariable(p); !has {
			t.Fatalf("look %d has missed it: %v", i, err)
		}
	}
}

// TestNoEnvironment: a process that really has none is not waited for.
func TestNoEnvironment(t *testing.T) {
	cmd := exec.Command("/bin/sh", "-c", "echo; read -r _")
	cmd.Env = []string{}
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer in.Close()
	out.Read(make([]byte, 1))
	s, err := readStat(fmt.Sprint("/proc/", cmd.Process.Pid))
	if err != nil || !s.hasNoEnvironment() {
		t.Errorf("it would be waited for: %v, %v", s, err)
	}
}

func parse(pid int, line []byte) (Process, error) {
	s, err := parseStat(string(line))
	if err != nil {
		return Process{}, err
	}
	return s.process(pid)
}

package access

import (
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"haven/test/support/machine"
)

func TestWatcher(t *testing.T) {
	machine.Require(t, machine.Root)
	dir := t.TempDir()
	shell := func(script string) int {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return cmd.Process.Pid
	}
	shell("mkdir a skipped; touch a/file skipped/file")
	w, err := NewWatcher()
	if err != nil {
		t.Fatal(err)
	}
	w.Watch([]string{dir}, func(name string) bool { return name == dir+"/skipped" })
	reports := make(chan []Event, 100)
	go w.Run(t.Context(), func(events []Event) { reports <- events })

	await := func(script, name string, written bool) {
		want := Event{PID: shell(script), Path: dir + "/" + name, Written: written}
		for {
			select {
			case events := <-reports:
				if slices.ContainsFunc(events, func(e Event) bool { return e.Path == dir+"/skipped/file" }) {
					t.Errorf("reported %v", events)
				}
				if slices.Contains(events, want) {
					return
				}
			case <-time.After(time.Minute):
				t.Fatalf("no event %v", want)
			}
		}
	}
	await(": <skipped/file <a/file", "a/file", false)
	await(": >>a/file", "a/file", true)
	await("exec mkdir new", "new", true)
	await(": a/*", "a", false)
	await("exec mv a/file new", "new/file", true)
}

func TestInUse(t *testing.T) {
	log, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	pid := os.Getpid()
	program, _ := os.Executable()
	got := InUse(pid)
	if !slices.Contains(got, Event{pid, log.Name(), true}) || !slices.Contains(got, Event{pid, program, false}) {
		t.Errorf("got %v", got)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(append([]byte{48}, make([]byte, 60)...))
	f.Fuzz(func(_ *testing.T, data []byte) { decode(data) })
}

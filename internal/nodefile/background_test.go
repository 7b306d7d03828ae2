package nodefile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

// withSlowDisk runs a test with a record that says "0". Each write hangs until the test calls step.
func withSlowDisk(t *testing.T, test func(t *testing.T, b *Background, step func())) {
	synctest.Test(t, func(t *testing.T) {
		f := Durable(filepath.Join(t.TempDir(), "record"))
		must(t, f.Write([]byte("0")))
		b := f.InBackground()
		disk := make(chan struct{})
		b.beforeInstall = func() { <-disk }
		test(t, b, func() {
			disk <- struct{}{}
			synctest.Wait()
		})
		b.Wait(t.Context()) // this is a deadlock if the test has not expected a write
		if drafts, _ := filepath.Glob(filepath.Join(filepath.Dir(f.Path()), ".*")); len(drafts) > 0 {
			t.Errorf("%q are left", drafts)
		}
	})
}

// expect checks what this process reads, and what the next one would read. "" stands for an absent record.
func expect(t *testing.T, b *Background, own, next string) {
	t.Helper()
	isRead := func(read func() ([]byte, error), want string) {
		t.Helper()
		if got, err := read(); string(got) != want || errors.Is(err, ErrAbsent) != (want == "") {
			t.Errorf("read %q, %v, want %q", got, err, want)
		}
	}
	isRead(b.Read, own)
	isRead(b.file.Read, next)
}

func TestASlowDiskOnlyLeavesAnOlderRecord(t *testing.T) {
	withSlowDisk(t, func(t *testing.T, b *Background, step func()) {
		for _, content := range []string{"1", "2", "3"} {
			b.Write(content)
		}
		expect(t, b, "3", "0")
		step()
		expect(t, b, "3", "1")
		step()
		expect(t, b, "3", "3")
	})
}

func TestNoEarlierWriteFollowsARemoval(t *testing.T) {
	withSlowDisk(t, func(t *testing.T, b *Background, step func()) {
		b.Write("1")
		b.Write("2")
		must(t, b.Remove())
		expect(t, b, "", "")
		step()
		expect(t, b, "", "")

		b.Write("3")
		must(t, b.Remove())
		b.Write("4")
		step()
		expect(t, b, "4", "")
		step()
		expect(t, b, "4", "4")
	})
}

func TestAFailedWriteIsForgotten(t *testing.T) {
	withSlowDisk(t, func(t *testing.T, b *Background, _ func()) {
		must(t, os.RemoveAll(filepath.Dir(b.file.Path())))
		b.Write("1")
		b.Wait(t.Context())
		expect(t, b, "", "")
	})
}

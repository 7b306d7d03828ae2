package image

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

// fakeBootstrap mounts $SHM in the tree, as mmdebstrap does with /dev/shm, and hangs.
const fakeBootstrap = `#!/bin/sh -e
for tree; do :; done
mkdir -p "$tree/dev/shm"
mount --bind "$SHM" "$tree/dev/shm"
touch "$tree/dev/shm/precious"
exec sleep 1000
`

func TestInterruptedBuildLeavesTheMachineAlone(t *testing.T) {
	namespace.Need(t)
	machine.Need(t, "mount")
	programs := t.TempDir()
	if err := os.WriteFile(filepath.Join(programs, "mmdebstrap"), []byte(fakeBootstrap), 0o755); err != nil {
		t.Fatal(err)
	}
	shm := t.TempDir()
	precious := filepath.Join(shm, "precious")
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	t.Setenv("SHM", shm)

	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	go func() {
		defer interrupt()
		for ctx.Err() == nil && !exists(precious) {
			time.Sleep(10 * time.Millisecond)
		}
	}()
	tree := filepath.Join(t.TempDir(), "tree")
	err := build(ctx, tree, []string{"bookworm"}, nil)
	if err == nil {
		t.Fatal("the interrupted build has succeeded")
	}
	if !exists(precious) {
		t.Errorf("the machine's file is gone after: %v", err)
	}
	if exists(tree + ".partial") {
		t.Errorf("the incomplete tree is left after: %v", err)
	}
}

func TestRemoveTreeSparesMounts(t *testing.T) {
	namespace.Need(t)
	tree := t.TempDir()
	shm := filepath.Join(tree, "shm")
	precious := filepath.Join(shm, "precious")
	err := errors.Join(os.Mkdir(shm, 0o755), unix.Mount("tmpfs", shm, "tmpfs", 0, ""), os.WriteFile(precious, nil, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(shm, unix.MNT_DETACH)

	if err := removeTree(tree); err == nil {
		t.Error("there is no error about the mount")
	}
	if !exists(precious) {
		t.Error("the mounted file system was emptied")
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func TestKey(t *testing.T) {
	bookworm := []string{"bookworm"}
	one := cacheKey(bookworm, normalize([]string{"systemd", "dbus", "systemd"}))
	if other := cacheKey(bookworm, normalize([]string{"dbus", "systemd"})); one != other {
		t.Errorf("the same packages in another order have another key: %s and %s", one, other)
	}
	if other := cacheKey(bookworm, normalize([]string{"dbus"})); one == other {
		t.Errorf("other packages have the same key %s", one)
	}
	if other := cacheKey([]string{"trixie", "bookworm"}, []string{"dbus", "systemd"}); one == other {
		t.Errorf("another release has the same key %s", one)
	}
}

func TestLockIsWaitedFor(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	unlock, err := Lock(context.Background(), path)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if _, err := Lock(ctx, path); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a second lock while the first is held: %v", err)
	}
	second := make(chan error)
	go func() {
		unlock, err := Lock(context.Background(), path)
		if err == nil {
			unlock()
		}
		second <- err
	}()
	unlock()
	if err := <-second; err != nil {
		t.Fatal(err)
	}
}

func TestMariaDBComesWithItsBackupProgram(t *testing.T) {
	got := normalize([]string{"mariadb-server"})
	if !slices.Equal(got, []string{"mariadb-backup", "mariadb-server"}) {
		t.Errorf("the packages are %v", got)
	}
}

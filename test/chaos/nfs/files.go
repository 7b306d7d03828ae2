package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/rpc"

	"golang.org/x/sys/unix"
)

// On a client this program has another name, and makes system calls for the audit. So the audit sees the events of
// all clients in their true order and on one clock, and starts no processes on the emulated machines.
const (
	clientProgram = "/usr/local/bin/nfs-client"
	clientPort    = 7000
)

func serveFiles() error {
	if err := rpc.Register(Files{}); err != nil {
		return err
	}
	listener, err := net.Listen("tcp4", fmt.Sprintf(":%d", clientPort))
	if err != nil {
		return err
	}
	rpc.Accept(listener)
	return nil
}

// Files is a client's service for package rpc. Each of its files contains one number. Calls run concurrently, block
// for as long as the kernel does, and return its errors.
type Files struct{}

// OpenArgs are the arguments of Files.Open.
type OpenArgs struct {
	Path  string
	Flags int // besides O_CREAT
}

// WriteArgs are the arguments of Files.Write.
type WriteArgs struct {
	FD     int
	Number uint64
}

// Open opens or creates a file.
func (Files) Open(args OpenArgs, fd *int) (err error) {
	*fd, err = unix.Open(args.Path, unix.O_CREAT|args.Flags, 0o644)
	return err
}

// Close closes a file.
func (Files) Close(fd int, _ *struct{}) error { return unix.Close(fd) }

// Write replaces the file's number, and returns when the server has acknowledged that it is on the disk.
func (Files) Write(args WriteArgs, _ *struct{}) error {
	if _, err := unix.Pwrite(args.FD, binary.BigEndian.AppendUint64(nil, args.Number), 0); err != nil {
		return err
	}
	return unix.Fsync(args.FD)
}

// Read returns the file's number, or 0 if it is empty.
func (Files) Read(fd int, number *uint64) error {
	content := make([]byte, 8)
	_, err := unix.Pread(fd, content, 0)
	*number = binary.BigEndian.Uint64(content)
	return err
}

// TryLock asks for an exclusive POSIX lock on the whole file. It blocks during the server's grace period.
func (Files) TryLock(fd int, granted *bool) error {
	err := unix.FcntlFlock(uintptr(fd), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	*granted = err == nil
	if errors.Is(err, unix.EAGAIN) {
		return nil
	}
	return err
}

// Unlock releases the lock.
func (Files) Unlock(fd int, _ *struct{}) error {
	return unix.FcntlFlock(uintptr(fd), unix.F_SETLK, &unix.Flock_t{Type: unix.F_UNLCK})
}

package main

import (
	"context"
	"fmt"
	"net/netip"
	"net/rpc"
	"os"
	"path"
)

const mountPoint = "/mnt"

// client has mounted the export. It is safe for concurrent use.
type client struct {
	name  string
	dir   string // its mount point
	files *rpc.Client
}

// mountCommand returns the command that mounts the export.
func mountCommand(options, dir string) string {
	return fmt.Sprintf("mount -o %s %s:%s %s", options, virtualIP, export, dir)
}

// openClient mounts the export on a host, and connects to its Files until ctx ends.
func (s *site) openClient(ctx context.Context, host, options string) (*client, error) {
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	if err := s.hosts[host].Put(ctx, clientProgram, program, 0o755); err != nil {
		return nil, err
	}
	// The runtime's signals would interrupt the calls that wait for the server.
	start := "GODEBUG=asyncpreemptoff=1 " + clientProgram + " >/dev/console 2>&1 & "
	if err := s.run(ctx, host, start+mountCommand(options, mountPoint)+" && grep "+mountPoint+" /proc/mounts"); err != nil {
		return nil, err
	}

	c := &client{name: host, dir: mountPoint}
	address, _ := s.Address(host, 1)
	return c, s.await(ctx, func() error {
		conn, err := s.lab.Dial(ctx, netip.AddrPortFrom(address, clientPort).String())
		if err != nil {
			return err
		}
		c.files = rpc.NewClient(conn)
		context.AfterFunc(ctx, func() { c.files.Close() })
		return nil
	})
}

// file is an open file of a client. Its methods are those of Files. They block while the server is away, so they
// belong in the background, with a timeout on their progress.
type file struct {
	client *client
	name   string
	fd     int
}

func (c *client) open(name string, flags int) (*file, error) {
	f := &file{client: c, name: name}
	return f, f.call("Open", OpenArgs{path.Join(c.dir, name), flags}, &f.fd)
}

func (f *file) call(method string, args, reply any) error {
	if err := f.client.files.Call("Files."+method, args, reply); err != nil {
		return fmt.Errorf("%s of %s on %s: %w", method, f.name, f.client.name, err)
	}
	return nil
}

func (f *file) close() error { return f.call("Close", f.fd, nil) }

func (f *file) write(number uint64) error { return f.call("Write", WriteArgs{f.fd, number}, nil) }

func (f *file) read() (number uint64, err error) {
	err = f.call("Read", f.fd, &number)
	return number, err
}

func (f *file) tryLock() (granted bool, err error) {
	err = f.call("TryLock", f.fd, &granted)
	return granted, err
}

func (f *file) unlock() error { return f.call("Unlock", f.fd, nil) }

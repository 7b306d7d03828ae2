package main

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"haven/test/chaos/campaign"
)

// idleClientCount is how many idle clients a site has.
const idleClientCount = 3

// idleClient is an NFS 4.2 client that mostly has nothing open. It is not safe for concurrent use.
type idleClient struct {
	*client
	counter uint64 // in its file, as last acknowledged
}

// mountIdle mounts the export from namespaces with an address and a host name of their own. The server takes that for
// another machine, and it costs much less than one.
const mountIdle = `ip netns add %[1]s && ip link add link eth0 name idle0 netns %[1]s type macvlan &&
ip -n %[1]s address add 10.77.1.%[2]d/24 dev idle0 && ip -n %[1]s link set idle0 up && mkdir /%[1]s &&
nsenter --net=/run/netns/%[1]s unshare --uts sh -c 'hostname %[1]s && %[3]s'`

// openIdleClients adds the idle clients to the host of another client.
func (s *site) openIdleClients(ctx context.Context, host *client) (list []*idleClient, err error) {
	const firstAddress = 51
	for i := range idleClientCount {
		name := fmt.Sprint("idle", i+1)
		c := &client{name: name, dir: "/" + name, files: host.files}
		script := fmt.Sprintf(mountIdle, name, firstAddress+i, mountCommand("vers=4.2,nosharecache", c.dir))
		if err := s.run(ctx, host.name, script); err != nil {
			return nil, err
		}
		list = append(list, &idleClient{client: c})
	}
	return list, nil
}

// visit increments the counter in the client's file, and closes it again. Afterwards the server knows the client, but
// has no state for it: even a server with delegations gives none for a file that is only written.
func (c *idleClient) visit() error {
	f, err := c.open(c.name, unix.O_WRONLY)
	if err != nil {
		return err
	}
	if err := f.write(c.counter + 1); err != nil {
		return err
	}
	c.counter++
	return f.close()
}

// verify reads the counter from the server.
func (c *idleClient) verify() error {
	f, err := c.open(c.name, unix.O_RDONLY|unix.O_DIRECT)
	if err != nil {
		return err
	}
	found, err := f.read()
	if err == nil && found != c.counter {
		return campaign.NoLostWrite.BrokenBy(fmt.Errorf("lost write: %s reads %d, but %d was acknowledged", c.name, found, c.counter))
	}
	return errors.Join(err, f.close())
}

// openLocked opens a file that no other client uses, and locks it.
func (c *idleClient) openLocked(name string) (*file, error) {
	f, err := c.open(name, unix.O_RDWR)
	if err != nil {
		return nil, err
	}
	granted, err := f.tryLock()
	if err == nil && !granted {
		err = fmt.Errorf("%s cannot lock %s", c.name, name)
	}
	return f, err
}

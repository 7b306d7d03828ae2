package volume

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/agents/drbd"
	"haven/config"
)

func testCluster() *config.Cluster {
	return &config.Cluster{Deadtime: 2 * time.Second, Nodes: []config.Node{
		{Name: "n1", Addresses: []string{"10.0.0.11"}, Votes: 1},
		{Name: "n2", Addresses: []string{"10.0.0.12"}, Votes: 1},
		{Name: "w1", Witness: true, Votes: 1},
	}}
}

func createExt4() Create { return Create{Cluster: testCluster(), Filesystem: "ext4", Secret: "s3"} }

func resyncOf(node string) Resync { return Resync{Cluster: testCluster(), Target: node} }

func blankDisk() Disk { return Disk{Path: "/dev/a", Size: 1 << 30} }

func blankPair() (pair [2]*Copy) {
	for i, name := range []string{"n1", "n2"} {
		host := Host{Name: name, Version: "8.4.11", Haven: "/usr/bin/haven", Filesystems: []string{"ext4"}}
		pair[i] = &Copy{Node: name, Host: host, Disk: blankDisk()}
	}
	return pair
}

// servingPair returns a healthy volume that is mounted on n1.
func servingPair() [2]*Copy {
	pair := blankPair()
	files, _ := createExt4().resourceFiles(&situation{resource: "r0", copies: pair})
	for i, c := range pair {
		c.File = File{Path: filePath("r0"), Text: files[i], Disk: c.Disk.Path}
		c.Disk.Signatures = []string{"ext4"}
		c.Disk.Written = true
		c.Disk.Metadata = usedMetadata
		c.Disk.Generations = []uint64{10}
		c.Device = Device{State: drbd.UpToDate, Size: c.Disk.capacity(), Connected: true}
	}
	pair[0].Device.Primary = true
	pair[0].Device.Mount = "/srv"
	pair[0].Device.Filesystem = "ext4"
	return pair
}

func newDisk(_, n2 *Copy) {
	n2.Disk = blankDisk()
	n2.Device.State = drbd.Diskless
}

func newMachine(n1, n2 *Copy) {
	*n2 = *blankPair()[1]
	n1.Device.Connected = false
}

func newAddress(n1, n2 *Copy) {
	newMachine(n1, n2)
	n1.File.Text = strings.ReplaceAll(n1.File.Text, "10.0.0.12", "10.0.0.99")
}

func splitBrain(n1, n2 *Copy) {
	n2.Disk.Generations = []uint64{20, 10}
	for _, c := range []*Copy{n1, n2} {
		c.Device.Connected = false
		c.Device.StandAlone = true
	}
}

func unrelatedData(n1, n2 *Copy) {
	splitBrain(n1, n2)
	n2.Disk.Generations = []uint64{30}
}

func enlarge(n1, n2 *Copy) {
	n1.Disk.Size *= 2
	n2.Disk.Size *= 2
}

var (
	errCrash        = errors.New("crash")
	errNotConfirmed = errors.New("not confirmed")
)

// fakePair models DRBD on two nodes, behind real servers.
type fakePair struct {
	servers map[string]*Server

	mu         sync.Mutex
	copies     [2]*Copy
	discarding *Copy // it connects with --discard-my-data
	formats    int
	// adjusted has, by node, the resource file that the latest bringUp has passed to the kernel.
	adjusted map[string]string
	// rawData has, by node, the position of data without a signature.
	rawData   map[string]int64
	bytesRead int64 // on both nodes
	readErr   error
	grownTo   int64 // the size of the file system, if it was grown
	// crashAt is the number of the change that is not made any more, counted from 1.
	crashAt, changes int
}

func newFakePair(copies [2]*Copy) *fakePair {
	p := &fakePair{copies: copies, adjusted: map[string]string{}}
	p.restartDaemons()
	return p
}

func (p *fakePair) restartDaemons() {
	p.servers = map[string]*Server{}
	for _, c := range p.copies {
		p.servers[c.Node] = newServer(fakeNode{p, c}, slog.New(slog.DiscardHandler))
		p.servers[c.Node].isBlank = fakeNode{p, c}.isBlank
	}
}

func (p *fakePair) command(confirmed ...string) *Command {
	return &Command{
		Resource:   "r0",
		Nodes:      [2]string{"n1", "n2"},
		Confirmed:  confirmed,
		Unattended: true,
		Call: func(ctx context.Context, node string, r Request) (Reply, error) {
			return p.servers[node].Serve(ctx, r)
		},
		Confirm:  func(context.Context, []Overwrite) error { return errNotConfirmed },
		Progress: func(string) {},
	}
}

func (p *fakePair) down(c *Copy) {
	c.Device = Device{}
	if p.discarding == c {
		p.discarding = nil
	}
	p.handshake()
}

// handshake connects the nodes if it can, and completes a resync at once.
func (p *fakePair) handshake() {
	connected := !slices.ContainsFunc(p.copies[:], func(c *Copy) bool { return c.Device.State == "" || c.Device.StandAlone })
	for i, c := range p.copies {
		peer := p.copies[1-i]
		isTarget := c.Device.State == drbd.Inconsistent || p.discarding == c
		if connected && isTarget && peer.Device.State == drbd.UpToDate && !c.Disk.isUnrelatedTo(&peer.Disk) {
			c.Disk = peer.Disk
			c.Device.State = drbd.UpToDate
		}
	}
	a, b := p.copies[0], p.copies[1]
	refused := connected && a.isAttached() && b.isAttached() && !slices.Equal(a.Disk.Generations, b.Disk.Generations)
	for _, c := range p.copies {
		c.Device.Connected = connected && !refused
		c.Device.StandAlone = c.Device.StandAlone || refused
	}
}

type fakeNode struct {
	*fakePair
	own *Copy
}

func (fakeNode) lock(context.Context, string) (func(), error) { return func() {}, nil }

func (n fakeNode) observe(context.Context, string, string) (Copy, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return *n.own, nil
}

func (n fakeNode) isBlank(_ context.Context, _ string, size int64) (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.bytesRead += size
	at, hasData := n.rawData[n.own.Node]
	return !hasData || at >= size, n.readErr
}

func (fakeNode) correct(context.Context, *config.Cluster, Correction) ([]string, error) {
	return nil, errors.ErrUnsupported
}

func (n fakeNode) perform(_ context.Context, _ string, _ *Copy, step Step) error {
	time.Sleep(2 * replyTimeout) // on synctest's clock
	n.mu.Lock()
	defer n.mu.Unlock()
	defer n.handshake()
	for _, change := range n.changesOf(step) {
		n.changes++
		if n.changes == n.crashAt {
			return errCrash
		}
		change()
	}
	return nil
}

// changesOf splits a step into the changes between which a crash can happen.
func (n fakeNode) changesOf(step Step) []func() {
	c := n.own
	setMetadata := func(c *Copy, m Metadata, generations ...uint64) {
		c.Disk.Metadata = m
		c.Disk.Generations = generations
	}
	disconnect := func() { c.Device.StandAlone = true }
	connect := func() { c.Device.StandAlone = false }
	demote := func() { c.Device.Primary = false }
	adjust := func() { n.adjusted[c.Node] = c.File.Text }
	unmark := func() { c.Formatting = false }
	skipSync := func(c *Copy) {
		setMetadata(c, usedMetadata, 10)
		c.Device.State = drbd.UpToDate
	}
	mkfs := func() {
		n.formats++
		for _, c := range n.copies {
			c.Disk.Signatures = []string{step.Arg}
		}
	}
	attach := func() {
		if !c.isAttached() {
			states := map[Metadata]string{noMetadata: drbd.Diskless, freshMetadata: drbd.Inconsistent, usedMetadata: drbd.UpToDate}
			c.Device = Device{State: states[c.Disk.Metadata], Size: c.Disk.capacity(), StandAlone: true}
		}
	}
	return map[Action][]func(){
		wipe:           {func() { n.down(c) }, func() { setMetadata(c, noMetadata) }, func() { c.Disk.Signatures = nil }},
		writeFile:      {func() { c.File = File{Path: filePath("r0"), Text: step.Arg, Disk: diskOf(step.Arg, c.Node)} }},
		createMetadata: {func() { c.Disk.Written = false }, func() { setMetadata(c, freshMetadata) }},
		bringUp:        {attach, adjust, connect},
		format: {
			func() { c.Formatting = true },
			func() { skipSync(n.copies[0]) },
			func() { skipSync(n.copies[1]) },
			func() { c.Device.Primary = true },
			mkfs, demote, unmark,
		},
		takeDown:       {func() { n.down(c) }},
		removeFile:     {func() { c.File = File{} }},
		finishFormat:   {demote, unmark},
		discardChanges: {disconnect, func() { n.discarding = c }, connect},
		invalidate:     {disconnect, func() { c.Device.State = drbd.Inconsistent }},
		resize:         {func() { c.Device.Size = c.Disk.capacity() }},
		growFilesystem: {func() { n.grownTo = c.Device.Size }},
	}[step.Action]
}

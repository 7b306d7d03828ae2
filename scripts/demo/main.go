// Command demo shows Haven's main job on one machine, in under a minute. Two
// nodes and a witness run two groups, each with a small web service. A node
// fails, comes back, and a group is moved, while a client measures the downtime.
//
// The hosts are network namespaces, and each group has a virtual IP. Where
// namespaces are forbidden, as in a container, the daemons run on loopback. The
// demo needs neither root nor anything installed, and leaves nothing behind.
//
//	demo -havend FILE -haven FILE [-keep]
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"haven/test/lab"
	"haven/test/lab/testcluster"
)

func main() {
	if len(os.Args) == 3 && os.Args[1] == webService {
		err := serve(os.Args[2])
		fmt.Fprintln(os.Stderr, "web:", err)
		os.Exit(1)
	}
	lab.Main(func() int {
		if err := run(); err != nil {
			fmt.Fprintln(os.Stderr, "demo:", err)
			return 1
		}
		return 0
	})
}

func run() error {
	havend := flag.String("havend", "bin/havend", "the daemon")
	haven := flag.String("haven", "bin/haven", "the command line")
	keep := flag.Bool("keep", false, "keep the cluster running at the end, until interrupted")
	flag.Parse()
	programs, err := testcluster.Find(*havend, *haven)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)

	newDemo := newNamespaceDemo
	if lab.Available() != nil {
		newDemo = newLoopbackDemo
	}
	d, err := newDemo(programs, self)
	if err != nil {
		return err
	}
	defer d.cluster.Close()

	done := make(chan error, 1)
	go func() { done <- d.play() }()
	select {
	case err = <-done:
	case <-interrupted:
		return errors.New("interrupted")
	}
	if err != nil {
		fmt.Fprint(os.Stderr, d.cluster.Logs())
		return err
	}

	if *keep {
		d.cluster.printAccess()
		<-interrupted
	}
	if err := d.cluster.Close(); err != nil {
		return err
	}
	fmt.Printf("\n%s\n", d.text.closing)
	return nil
}

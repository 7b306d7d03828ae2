// Thief is a hostile witness for scenarios. It has only what is in /etc/haven of the witness that it runs on,
// whose daemon must be stopped. It tries every call that daemons make on a node, and prints what comes of it.
//
//	thief NAME VICTIM
//
// NAME is the name that it gives itself. It prints "power: METHOD" for each call that was carried out, and
// "powerless" if there was none. A node that does not answer at all gets two seconds.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"haven/config"
	"haven/config/haventoml"
	"haven/config/key"
	"haven/membership"
	"haven/membership/rpc"
)

// calls are the RPCs that a witness must not be able to make.
var calls = []struct{ method, argument string }{
	{"diagnose", "files"},
	{"files", `{"web":{}}`},
	{"copy-files", `{"group":"web","from":"n2"}`},
	{"connections", `{"from":"thief","number":1}`},
	{"inspect", "{}"},
	{"restore", ""},
	{"rotate", `{"step":"claim"}`},
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: thief NAME VICTIM")
	}
	if err := attack(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func attack(name, victim string) error {
	members, ownName, err := start(name)
	if err != nil {
		return err
	}
	defer members.Close()
	endpoint := rpc.New(rpc.Options{Node: name, Send: members.Send})
	go func() {
		for m := range members.Messages() {
			endpoint.Receive(m.From, m.Trusted, m.Payload)
		}
	}()

	timeout := 2 * time.Second
	if ownName {
		timeout = time.Minute
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	verdict := "powerless"
	for _, c := range calls {
		r, err := endpoint.Call(ctx, victim, c.method, c.argument)
		switch {
		case err != nil && ownName:
			return err
		case err == nil && r.Code != rpc.CodeRefused:
			verdict = "it has power"
			fmt.Println("power:", c.method)
		}
	}
	fmt.Println(verdict)
	return nil
}

// start joins the cluster under a name, from the witness's addresses. ownName reports whether that is the witness's.
func start(name string) (m *membership.Membership, ownName bool, err error) {
	file, err := haventoml.Load("/etc/haven/haven.toml")
	if err != nil {
		return nil, false, err
	}
	keys, err := key.Read("/etc/haven/key")
	if err != nil {
		return nil, false, err
	}

	c := file.Cluster
	own := c.Nodes[slices.IndexFunc(c.Nodes, func(n config.Node) bool { return n.Witness })]
	nodes := slices.DeleteFunc(c.Nodes, func(n config.Node) bool { return n.Name == name || n.Witness })
	ownName = own.Name == name
	own.Name = name
	m, err = membership.Start(membership.Options{
		Node: name, Nodes: append(nodes, own), Port: c.Port, Cluster: c.Name, Keys: key.NewRing(keys),
		Version: "stolen", Keepalive: c.Keepalive,
	})
	return m, ownName, err
}

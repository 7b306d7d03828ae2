package haventoml_test

import (
	"errors"
	"fmt"
	"log"

	"haven/config/haventoml"
	"haven/problem"
)

const office = `cluster = "office"

[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]

[groups]
web = "n2 10.0.0.100/24 nginx"
`

func ExampleParse() {
	loaded, err := haventoml.Parse("haven.toml", []byte(office))
	if err != nil {
		log.Fatal(err)
	}
	web, _ := loaded.Cluster.Group("web")
	fmt.Println(loaded.Cluster.Deadtime, web.Nodes)
	for _, r := range web.Resources {
		fmt.Println(r.Agent, r.Args)
	}
	// Output:
	// 2s [n2 n1]
	// IPaddr2 [10.0.0.100/24]
	// nginx []
}

// The error lists every mistake, each with its line and a fix.
func ExampleParse_errors() {
	_, err := haventoml.Parse("haven.toml", []byte("deadtime = 5\nport = 70000\n"+office))
	problems, _ := errors.AsType[problem.List](err)
	for _, p := range problems {
		fmt.Printf("%d: %s (%s)\n", p.Line, p.Headline, p.Fix)
	}
	// Output:
	// 1: deadtime is the number 5, not a duration (use deadtime = "5s" for seconds)
	// 2: port = 70000 is out of range (use a number from 1 to 65535; the default is 694)
}

func ExampleDiff() {
	before, err := haventoml.Parse("old.toml", []byte(office))
	if err != nil {
		log.Fatal(err)
	}
	after, err := haventoml.Parse("new.toml", []byte("failback_delay = '1m'\n"+office+"mail = 'n1 10.0.0.101'"))
	if err != nil {
		log.Fatal(err)
	}
	for _, change := range haventoml.Diff(&before.Cluster, &after.Cluster) {
		fmt.Println(change.What)
	}
	// Output:
	// failback_delay: 0s → 1m
	// group mail added: n1 10.0.0.101
}

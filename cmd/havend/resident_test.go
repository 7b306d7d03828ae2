package main

import (
	"reflect"
	"runtime"
	"slices"
	"testing"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/config"
	"haven/membership"
)

func TestHeartbeatCodeIsKept(t *testing.T) {
	text, _, _, err := programSections()
	if err != nil {
		t.Skip(err) // a position-independent build keeps all its code
	}
	kept := pagesOf(text, heartbeatCode)
	for _, f := range []any{(*cluster.Core).Step, protocol.DecodePacket, (*membership.Membership).SendLatest, runtime.GC} {
		pc := reflect.ValueOf(f).Pointer()
		if !slices.ContainsFunc(kept, func(p pages) bool { return p.from <= pc && pc < p.to }) {
			t.Errorf("%s is not kept in memory", runtime.FuncForPC(pc).Name())
		}
	}
	var size uintptr
	for _, p := range kept {
		size += p.to - p.from
	}
	if all := text.to - text.from; size > all*2/3 {
		t.Errorf("%d of %d bytes are kept", size, all)
	}
}

func TestADaemonThatRunsProgramsKeepsItsProcessors(t *testing.T) {
	c := &config.Cluster{Deadtime: 2e9, Groups: []config.Group{{Resources: []config.Resource{{Address: true}}}}}
	if !oneProcessorSuffices(c) {
		t.Error("one address needs more than one processor")
	}
	c.Groups[0].Resources = append(c.Groups[0].Resources, config.Resource{Agent: "nginx"})
	if oneProcessorSuffices(c) || len(vitalCode(c)) == len(heartbeatCode) {
		t.Error("a service is treated like an address")
	}
}

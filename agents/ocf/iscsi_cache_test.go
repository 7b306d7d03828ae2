package ocf

import (
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
)

func TestTgtStartsWithoutItsWriteCache(t *testing.T) {
	a := find(t, tree(t, "heartbeat:iSCSILogicalUnit"), logicalUnit).(*Agent)
	for params, want := range map[string]string{
		"implementation=tgt path=/dev/none":                             "direct",
		"implementation=tgt path=/dev/none tgt_bstype=rdwr":             "direct",
		"implementation=tgt path=/dev/none additional_parameters=mode=": "direct",
		"implementation=tgt path=/proc/version":                         "sync", // its file system has no direct I/O
		"implementation=tgt path=/dev/none tgt_bsoflags=sync":           "sync",
		"implementation=tgt path=/dev/none tgt_bstype=aio":              "",
		"implementation=lio-t path=/dev/none":                           "",
	} {
		c := &agents.Call{Group: "san", Resource: config.Resource{Name: "disk", Agent: logicalUnit, Args: strings.Fields(params)}}
		start, err := a.command(t.Context(), c, "start")
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		const variable = "OCF_RESKEY_tgt_bsoflags="
		if i := slices.IndexFunc(start.Env, func(v string) bool { return strings.HasPrefix(v, variable) }); i >= 0 {
			got = strings.TrimPrefix(start.Env[i], variable)
		}
		if got != want {
			t.Errorf("%s: the flags are %q, want %q", params, got, want)
		}
	}
}

package replication

import "testing"

func TestHasOtherDatabase(t *testing.T) {
	for _, c := range []struct {
		name     string
		report   Report
		identity string
		want     bool
	}{
		{"a copy has the same identity", Report{Role: RoleReplica, Identity: "x"}, "x", false},
		{"another identity is foreign even if the server is stopped", Report{Role: RoleStopped, Identity: "y"}, "x", true},
		{"a stopped server may be unable to tell its identity", Report{Role: RoleStopped}, "x", false},
		{"a primary without an identity is foreign", Report{Role: RolePrimary}, "x", true},
		{"a replica without an identity is foreign", Report{Role: RoleReplica}, "x", true},
		{"a detached server without an identity is foreign", Report{Role: RoleDetached}, "x", true},
		{"nothing is foreign while the log has no identity", Report{Role: RoleReplica, Identity: "y"}, "", false},
	} {
		if got := c.report.HasOtherDatabase(c.identity); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

package ocf

import (
	"strings"
	"testing"

	"haven/agents"
	"haven/config/haventoml"
	"haven/problem"
)

func TestISCSIWarnings(t *testing.T) {
	const (
		disk    = " " + logicalUnit + "::implementation="
		good    = disk + "tgt::path=/dev/a::scsi_id=a::scsi_sn=1"
		address = " 10.0.0.100/24"
		block   = " ocf:heartbeat:portblock::action=block"
	)
	for _, c := range []struct{ name, line, want string }{
		{"all is well", good + address, ""},
		{"no identity", disk + "tgt::tgt_bstype=aio", "it has no scsi_id and no scsi_sn"},
		{"LIO without a serial number", disk + "lio-t", "it has no scsi_sn:"},
		{"LIO needs no scsi_id", disk + "lio-t::scsi_sn=1", ""},
		{"the name that Pacemaker gave it", disk + "lio-t::OCF_RESOURCE_INSTANCE=lun1", ""},
		{"two disks", good + disk + "lio-t::path=/dev/b::scsi_sn=2", ""},
		{"two disks with one serial number", good + disk + "lio-t::path=/dev/b::scsi_sn=1", "the same scsi_id or scsi_sn as san/"},
		{"two paths to one disk", good + good + "::lun=2", ""},
		{"the address first", address + good, "put the virtual IP last"},
		{"the address behind a blocked port", block + address + good, ""},
	} {
		loaded, err := haventoml.Parse("haven.toml", []byte("cluster = 'c'\n[nodes]\nn1 = ['10.0.0.11']\n[groups]\nsan = 'n1"+c.line+"'\n"))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		var got []string
		g := &loaded.Cluster.Groups[0]
		for i := range g.Resources {
			got = append(got, problem.List(iscsiWarnings(agents.NewReview(&loaded.Cluster, g, i))).Strings()...)
		}
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s: says %q, want %q", c.name, got, c.want)
		}
	}
}

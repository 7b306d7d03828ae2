package agents_test

import (
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// clusterWithLine returns a cluster whose only group has these resources, and two nodes.
func clusterWithLine(line string) *config.Cluster {
	g := config.Group{Name: "db", Nodes: []string{"n1", "n2"}, Text: "n1 " + line}
	for word := range strings.FieldsSeq(line) {
		r, _ := config.ParseWord(word)
		r.Exclusive = agents.IsStorage(r.Agent)
		g.Resources = append(g.Resources, r)
	}
	return &config.Cluster{Groups: []config.Group{g}}
}

func TestLocalDataIsRefused(t *testing.T) {
	const needsStorage = "put the storage"
	const everywhere = "run it on all nodes: "
	reg := agents.NewRegistry(agents.Options{})
	for line, want := range map[string]string{
		"10.0.0.100 mariadb":                 "use primary::mariadb instead",
		"mariadb@shop":                       "use primary::mariadb@shop instead",
		"systemd:postgresql@15-main.service": "use primary::postgresql@15-main instead",
		"postgresql-16":                      "use primary::postgresql-16 instead",
		"ocf:heartbeat:pgsql":                "use primary::postgresql@VERSION-main instead",
		"mysql Filesystem::/dev/sdb1":        "use primary::mysql instead",
		"lsb:redis-server":                   needsStorage,
		"redis_6379":                         needsStorage,
		"firebird3.0":                        needsStorage,
		"ocf:heartbeat:db2":                  needsStorage,
		"mongod":                             needsStorage,
		"drbddisk::r0 Filesystem::/dev/drbd0 mysql":  "",
		"srv-db.mount mysql":                         "",
		"primary::mariadb":                           "",
		"primary::postgresql@15-main redis-sentinel": "",
		"10.0.0.100 postfix":                         everywhere + "set everywhere = true in [resources.postfix]",
		"systemd:postfix@-.service":                  everywhere + "set everywhere = true",
		"ocf:heartbeat:postfix":                      everywhere + "write only the name",
		"primary::mariadb exim4":                     everywhere,
		"lsb:sendmail":                               everywhere,
		"opensmtpd":                                  everywhere,
		"nullmailer":                                 everywhere,
		"var-spool-postfix.mount postfix":            "",
		"postfix-exporter":                           "",
		"mysql-proxy":                                "",
	} {
		got := reg.CheckLocalData(clusterWithLine(line), nil)
		isRefused := len(got) == 1 && got[0].Level == problem.Crit && strings.HasPrefix(got[0].Fix, want)
		if want == "" && len(got) > 0 || want != "" && !isRefused {
			t.Errorf("%s: got %v, want %q", line, got, want)
		}
	}
}

func TestLocalDataThatIsNotRefused(t *testing.T) {
	shared, single := clusterWithLine("mariadb"), clusterWithLine("mariadb")
	shared.Groups[0].SharedData = true
	single.Groups[0].Nodes = []string{"n1"}
	local := clusterWithLine("10.0.0.100 mariadb")
	for name, c := range map[string]struct {
		options      agents.Options
		file, active *config.Cluster
		want         problem.Level
	}{
		"shared data":               {file: shared, want: problem.OK},
		"a group that never moves":  {file: single, want: problem.OK},
		"a witness":                 {options: agents.Options{Witness: true}, file: local, want: problem.OK},
		"the start of a daemon":     {options: agents.Options{Lenient: true}, file: local, want: problem.Warn},
		"an existing group":         {file: local, active: clusterWithLine("mariadb"), want: problem.Warn},
		"the join of a second node": {file: local, active: single, want: problem.Warn},
		"an existing mail server":   {file: clusterWithLine("postfix"), active: clusterWithLine("mariadb postfix"), want: problem.Warn},
		"a new mail server":         {file: clusterWithLine("mariadb postfix"), active: local, want: problem.Crit},
		"another database":          {file: local, active: clusterWithLine("redis"), want: problem.Crit},
		"the removal of the key":    {file: local, active: shared, want: problem.Crit},
		"the removal of the volume": {file: local, active: clusterWithLine("srv-db.mount mariadb"), want: problem.Crit},
	} {
		got := problem.OK
		for _, p := range agents.NewRegistry(c.options).CheckLocalData(c.file, c.active) {
			got = max(got, p.Level)
		}
		if got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

package config

import (
	"testing"
	"time"
)

func TestDrainTimeoutOf(t *testing.T) {
	address := Resource{Agent: "IPaddr2", Address: true}
	c := &Cluster{Checks: []ServiceCheck{{Name: "nginx", Everywhere: "nginx.service"}, {Name: "db", Everywhere: "mariadb.service"}}}
	beside := func(service string, more ...Resource) Group {
		return Group{Resources: append(more, address), Everywhere: []string{service}, Needs: []Need{{Check: service}}}
	}
	setTo := func(timeout time.Duration, g Group) Group {
		g.DrainTimeout = &timeout
		return g
	}
	strict := beside("nginx")
	strict.Needs = append(strict.Needs, Need{Check: "leader", Strict: true})

	for name, test := range map[string]struct {
		group Group
		want  time.Duration
	}{
		"a service on all nodes":           {beside("nginx"), time.Minute},
		"with a timer":                     {beside("nginx", Resource{Agent: "systemd:certbot.timer"}), time.Minute},
		"turned off":                       {setTo(0, beside("nginx")), 0},
		"only an address":                  {Group{Resources: []Resource{address}}, 0},
		"only an address, turned on":       {setTo(time.Second, Group{Resources: []Resource{address}}), time.Second},
		"a backend that moves":             {beside("nginx", Resource{Agent: "shop"}), 0},
		"a dual master":                    {beside("db"), 0},
		"a strict check":                   {strict, 0},
		"storage, turned on":               {setTo(time.Second, beside("nginx", Resource{Agent: "drbddisk", Exclusive: true})), 0},
		"a database that moves, turned on": {setTo(time.Second, beside("nginx", Resource{Agent: "mariadb"})), 0},
	} {
		if got := c.DrainTimeoutOf(&test.group); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

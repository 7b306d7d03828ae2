package services

import (
	"fmt"
	"net/netip"
	"testing"

	"haven/config"
)

func TestEndpoints(t *testing.T) {
	check := func(kind config.CheckType, address string, port int) *config.ResourceCheck {
		a, _ := netip.ParseAddr(address)
		return &config.ResourceCheck{HealthCheck: config.HealthCheck{Type: kind, Address: a, Port: port}}
	}
	c := &config.Cluster{Directors: []config.Director{{Name: "www", Virtual: []config.Virtual{
		{Protocol: "udp", Address: netip.MustParseAddrPort("10.0.0.101:123")}, {Mark: 1},
	}}}}
	sipOverTCP := check(config.CheckSIP, "", 0)
	sipOverTCP.Send = "tcp"
	for want, r := range map[string]config.Resource{
		"[]": {Agent: "app", Check: check(config.CheckHTTP, "10.0.0.9", 0)},
		"[{tcp 10.0.0.100:80} {tcp 10.0.0.100:443}]": {Agent: "nginx"},
		"[{tcp 10.0.0.100:8080}]":                    {Agent: "nginx", Check: check(config.CheckHTTP, "", 8080)},
		"[{tcp 10.0.0.100:443}]":                     {Agent: "app", Check: check(config.CheckHTTPS, "10.0.0.100", 0)},
		"[{udp 10.0.0.100:1812}]":                    {Agent: "app", Check: check(config.CheckRadius, "", 0)},
		"[{udp 10.0.0.100:5060}]":                    {Agent: "app", Check: check(config.CheckSIP, "", 0)},
		"[{tcp 10.0.0.100:5060}]":                    {Agent: "app", Check: sipOverTCP},
		"[{udp 10.0.0.100:53}]":                      {Agent: "named"},
		"[{tcp 10.0.0.100:2049}]":                    {Agent: "native:nfs"},
		"[{tcp 10.0.0.100:5432}]":                    {Agent: "primary", Args: []string{"postgresql@15-main"}, Replication: config.Synchronous},
		"[{tcp 10.0.0.100:3306}]":                    {Agent: "primary", Args: []string{"mariadb"}, Replication: config.Asynchronous},
		"[{udp 10.0.0.101:123}]":                     {Agent: config.DirectorAgent, Args: []string{"www"}},
	} {
		vip := config.Resource{Agent: "IPaddr2", Args: []string{"10.0.0.100/24"}, Address: true}
		g := &config.Group{Resources: []config.Resource{vip, r}}
		if got := fmt.Sprint(Endpoints(c, g)); got != want {
			t.Errorf("%s: got %s, want %s", r.Agent, got, want)
		}
	}
}

func TestDatabaseServer(t *testing.T) {
	for unit, want := range map[string]string{"postgresql@17-main": "postgresql", "postgresql-17": "postgresql", "mariadb@shop": "mariadb"} {
		if got := databaseServer(&config.Resource{Args: []string{unit}}).Agent; got != want {
			t.Errorf("%s: got %s, want %s", unit, got, want)
		}
	}
}

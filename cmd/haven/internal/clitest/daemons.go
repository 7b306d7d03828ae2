package clitest

import (
	"context"
	"net"
	"testing"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/controltest"
)

// Service is a TCP listener that stands in for the group's service.
type Service struct {
	net.Listener
	Asked chan struct{} // one token for each connection
}

// StartService starts a Service at an address.
func StartService(t *testing.T, at string) Service {
	t.Helper()
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	s := Service{l, make(chan struct{}, 1000)}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Close()
			s.Asked <- struct{}{}
		}
	}()
	return s
}

// DrillFixture returns a fixture whose cluster allows a drill.
func DrillFixture(t *testing.T) *Fixture {
	x := NewFixture(t, Office())
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		c := OfficeConfig()
		r := &c.Groups[0].Resources[1]
		r.OnFailure = config.FailRestart
		r.MonitorInterval = 10 * time.Second
		r.MonitorTimeout = 5 * time.Second
		r.StartTimeout = 20 * time.Second
		r.StopTimeout = 20 * time.Second
		return control.Configuration{Active: c}, nil
	}
	return x
}

// AddFenceDevices gives the nodes fence devices.
func (x *Fixture) AddFenceDevices() {
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		c := OfficeConfig()
		c.Fencing = []config.FenceDevice{
			{Name: "ipmi2", Agent: "fence_ipmilan", Targets: []string{"n2"}, Level: 1, Action: "reboot"},
			{Name: "pdu-a", Agent: "fence_apc", Targets: []string{"n1", "n2"}, Level: 2, Action: "off"},
			{Name: "pdu-b", Agent: "fence_apc", Targets: []string{"n1", "n2"}, Level: 2, Action: "off"},
		}
		return control.Configuration{Active: c}, nil
	}
}

// DirectorFixture returns a fixture whose daemon has these directors.
func DirectorFixture(t *testing.T, s api.Status, list ...status.Director) *Fixture {
	x := NewFixture(t, s)
	x.Daemon.DirectorsFunc = func() []status.Director { return list }
	return x
}

// InvitingDaemon is a daemon that issues invitations. It panics if asked to leave the cluster.
type InvitingDaemon struct{ *controltest.Daemon }

// Invite returns a fixed invitation.
func (InvitingDaemon) Invite(context.Context, string, bool) (control.Invitation, error) {
	return control.Invitation{Token: "K7", Address: "10.0.0.11", Until: Now3am + 60*Minute}, nil
}

// Leave panics.
func (InvitingDaemon) Leave(context.Context, string) (api.RequestResult, error) {
	panic("leave was not confirmed")
}

// Obey lets the daemon carry out requests as a cluster would.
func (x *Fixture) Obey(effect func(s *api.Status, req api.Request) api.RequestResult, later ...func(s *api.Status)) *[]api.Request {
	var got []api.Request
	x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		got = append(got, req)
		s := Office()
		s.Index = 300
		r := effect(&s, req)
		for len(x.Daemon.Read()) > 0 {
			<-x.Daemon.Read()
		}
		x.Daemon.Set(s)
		go func() {
			for _, f := range later {
				<-x.Daemon.Read()
				s := Office()
				s.Index = 301
				f(&s)
				x.Daemon.SetAfter(155*time.Millisecond, s)
			}
		}()
		return r, nil
	}
	return &got
}

package main

import (
	"testing"

	"haven/cmd/haven/internal/clitest"
)

func TestLocate(t *testing.T) {
	s := clitest.Office()
	clitest.SetGroupState(clitest.Group(&s, "db"), "starting", "n1")
	clitest.Group(&s, "db").Resources[0].State = "running"
	x := clitest.NewFixture(t, s)
	text := x.Show(t, "resource locate web", "resource locate db",
		"resource locate db/10.0.0.101 db/mysql", "--json resource locate web db", "resource locate nosuch")
	clitest.SetGroupState(clitest.Group(&s, "web"), "unknown", "")
	clitest.SetGroupState(clitest.Group(&s, "db"), "stopped", "")
	s.Quorum = false
	text += clitest.NewFixture(t, s).Show(t, "resource locate web web/nginx", "resource locate web db", "--json resource locate web")
	clitest.Golden(t, "locate", text)
}

func TestLocateResourceThatWasFoundStopped(t *testing.T) {
	s := clitest.Office()
	web := clitest.Group(&s, "web")
	web.Unmanaged = true
	web.Resources[len(web.Resources)-1].FoundStopped = true
	clitest.Golden(t, "locate-found-stopped", clitest.NewFixture(t, s).Show(t, "resource locate web/nginx",
		"resource locate web", "--json resource locate web"))
}

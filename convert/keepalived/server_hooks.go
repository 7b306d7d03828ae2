package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
)

// serverHook is a program that runs when a real server or the quorum goes up or down.
type serverHook struct {
	*program
	keyword string
	server  netip.AddrPort // invalid for a quorum hook
}

func (r *reader) serverHooks(virtual *statement) (all []serverHook) {
	add := func(s *statement, server netip.AddrPort, keywords ...string) {
		for _, keyword := range keywords {
			if p := r.readProgram(r.firstOnly(s, keyword), nil); p != nil {
				all = append(all, serverHook{p, keyword, server})
			}
		}
	}
	add(virtual, netip.AddrPort{}, "quorum_up", "quorum_down")
	for _, s := range virtual.all("real_server") {
		server, _ := netip.ParseAddr(s.word(1))
		port := r.readInt(&statement{place: s.place, words: []string{"port", cmp.Or(s.word(2), "0")}}, 0, 0, 65535)
		add(s, netip.AddrPortFrom(server, uint16(port)), "notify_up", "notify_down")
	}
	return all
}

// convertHooks converts a director's programs. Haven has one hook for all servers, and appends the director, the
// service and the server to its arguments. So a shell selects the program, and does not pass these arguments on.
func (d *director) convertHooks() config.DirectorHooks {
	hook := func(keyword string) []string {
		var cases []string
		for _, h := range d.hooks {
			if h.keyword != keyword {
				continue
			}
			line := joinCommands([][]string{h.commandFor("root")})
			if !h.server.IsValid() {
				return append(inShell(line), "sh")
			}
			pattern := phrase.Shell(h.server.String())
			if h.server.Port() == 0 || !slices.ContainsFunc(d.Servers, func(s config.RealServer) bool { return s.Address == h.server }) {
				pattern = phrase.Shell(strings.TrimRight(h.server.String(), "0123456789")) + "*" // the port is that of the service
			}
			cases = append(cases, fmt.Sprintf("%s) %s;;", pattern, line))
		}
		if len(cases) == 0 {
			return nil
		}
		return append(inShell(fmt.Sprintf("case $3 in %s esac", strings.Join(cases, " "))), "sh")
	}
	return config.DirectorHooks{
		ServerUp:   hook("notify_up"),
		ServerDown: hook("notify_down"),
		QuorumUp:   hook("quorum_up"),
		QuorumDown: hook("quorum_down"),
	}
}

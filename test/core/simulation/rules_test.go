package simulation

import (
	"errors"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

type behaviour = func(f *fake, ev protocol.Event) []protocol.Effect

// at calls do in the first step of a node's daemon.
func at(node string, do func(f *fake) []protocol.Effect) behaviour {
	return func(f *fake, ev protocol.Event) []protocol.Effect {
		if f.first && f.opts.Node == node {
			return do(f)
		}
		return nil
	}
}

// Each case is a core that breaks one rule, and that rule must catch it. A rule that
// never fires would let every script pass.
func TestRulesCatchTheCoreThatBreaksThem(t *testing.T) {
	mine := func(f *fake) { f.owners["web"] = f.opts.Node }
	tests := []struct {
		name, rule, text string
		group            string
		more             []string
		on               behaviour
	}{
		{
			name: "a defect that the core reports", rule: "defect", text: "n1: it does not settle", group: `"n1 httpd"`,
			on: at("n1", func(f *fake) []protocol.Effect {
				f.opts.OnDefect(errors.New("it does not settle"))
				return nil
			}),
		},
		{
			name: "two owners under quorum", rule: "I1", text: "requires quorum", group: `"n1 10.0.0.1" requires=quorum`,
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				mine(f)
				if f.first {
					return []protocol.Effect{f.renewLease(time.Hour), f.operate(api.Start, 0)}
				}
				return nil
			},
		},
		{
			name: "two owners for ever under nothing", rule: "I1", text: "has been on", group: `"n1 10.0.0.1"`,
			more: []string{"cluster nodes=n1,n2,n3", "cut n1 n2"},
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				mine(f)
				if f.first && f.opts.Node != "n3" {
					return []protocol.Effect{f.renewLease(time.Hour), f.operate(api.Start, 0)}
				}
				return nil
			},
		},
		{
			name: "taken over though no node was silent", rule: "I1", text: "no node had been silent", group: `"n1 httpd"`,
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				mine(f)
				if f.first {
					return []protocol.Effect{f.renewLease(time.Hour)}
				}
				if _, tick := ev.(protocol.Tick); tick && len(f.seen) == map[string]int{"n1": 10, "n2": 600}[f.opts.Node] {
					return []protocol.Effect{f.operate(api.Start, 0)}
				}
				return nil
			},
		},
		{
			name: "two owners under fencing, one of them suspended", rule: "I1", text: "requires fencing", group: `"n1 10.0.0.1" requires=fencing`,
			more: []string{"run 1s", "suspend n1"},
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				mine(f)
				if f.first && f.opts.Node == "n1" || f.opts.Node == "n2" && len(f.seen) == 300 {
					return []protocol.Effect{f.renewLease(time.Hour), f.operate(api.Start, 0)}
				}
				return nil
			},
		},
		{
			name: "two owners under two_node=fence", rule: "I1", text: "n1 and n2", group: `"n1 httpd" requires=nothing`,
			more: []string{"cluster nodes=n1,n2 two_node=fence", "cut n1 n2"},
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				mine(f)
				if f.first {
					return []protocol.Effect{f.renewLease(time.Hour), f.operate(api.Start, 0)}
				}
				return nil
			},
		},
		{
			name: "a node fences itself", rule: "I12", text: "itself", group: `"n1 httpd"`,
			on: at("n1", func(f *fake) []protocol.Effect { return []protocol.Effect{f.fenceEffect("n1", "reboot")} }),
		},
		{
			name: "a minority fences", rule: "I12", text: "only 1 of 3 voters", group: `"n1 httpd"`, more: []string{"cluster nodes=n1,n2,n3", "cut n1"},
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				if f.opts.Node == "n1" && len(f.seen) == 300 {
					return []protocol.Effect{f.fenceEffect("n2", "reboot")}
				}
				return nil
			},
		},
		{
			name: "storage without a watchdog", rule: "I14", text: "without a watchdog",
			group: `"n1 Filesystem::/dev/drbd0::/srv" requires=fencing`, more: []string{"cluster nodes=n1,n2 watchdog=required"},
			on: at("n1", func(f *fake) []protocol.Effect {
				mine(f)
				return []protocol.Effect{f.renewLease(time.Hour), f.operate(api.Start, 0)}
			}),
		},
		{
			name: "a file that was never offered", rule: "contract", text: "which was never offered", group: `"n1 httpd"`,
			on: at("n1", func(f *fake) []protocol.Effect { return []protocol.Effect{protocol.Configured{Text: "x", Digest: "y"}} }),
		},
		{
			name: "start without a node lease", rule: "I2", text: "without a valid node lease", group: `"n1 httpd"`,
			on: at("n1", func(f *fake) []protocol.Effect { mine(f); return []protocol.Effect{f.operate(api.Start, 0)} }),
		},
		{
			name: "start of another node's group", rule: "I2", text: "belongs to", group: `"n1 10.0.0.1"`,
			on: at("n1", func(f *fake) []protocol.Effect {
				f.owners["web"] = "n2"
				return []protocol.Effect{f.renewLease(time.Hour), f.operate(api.Start, 0)}
			}),
		},
		{
			name: "two lineages", rule: "I4", group: `"n1 10.0.0.1"`,
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				if f.first {
					return []protocol.Effect{entry("as " + f.opts.Node + " has it")}
				}
				return nil
			},
		},
		{
			name: "a deposed coordinator echoes", rule: "I5", text: "though term 3", group: `"n1 10.0.0.1"`,
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				if f.opts.Node == "n1" && len(f.seen) == 3 {
					return []protocol.Effect{f.send("n2", protocol.Message{Echo: &protocol.Echo{Term: 3}})}
				}
				if f.opts.Node == "n2" && len(f.seen) == 9 {
					return []protocol.Effect{f.send("n1", protocol.Message{Echo: &protocol.Echo{Term: 2}})}
				}
				return nil
			},
		},
		{
			name: "an order is lost", rule: "I6", group: `"n1 10.0.0.1"`, more: []string{"run 1s", "order n1 stop web", "run 1s"},
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				if f.first {
					return []protocol.Effect{entry("order")}
				}
				if o, ok := ev.(protocol.Requested); ok {
					return []protocol.Effect{protocol.Reply{ID: o.Request.ID, Result: api.RequestResult{Index: 7}}}
				}
				if f.opts.Node == "n2" && len(f.seen) == 40 {
					return []protocol.Effect{protocol.Note{Note: api.Notice{Kind: api.NoticeCoordinator, Level: api.LevelInfo}}}
				}
				return nil
			},
		},
		{
			name: "no coordinator is ever elected", rule: "I7", group: `"n1 10.0.0.1"`, more: []string{"settle"},
			on: at("n1", func(*fake) []protocol.Effect { return nil }),
		},
		{
			name: "two operations of a group at once", rule: "contract", group: `"n1 httpd ftpd"`,
			on: at("n1", func(f *fake) []protocol.Effect {
				return []protocol.Effect{f.operate(api.Probe, 0), f.operate(api.Probe, 1)}
			}),
		},
		{
			name: "exit with something running", rule: "contract", text: "exits while", group: `"n1 httpd"`, more: []string{"run 5s", "leave n1"},
			on: func(f *fake, ev protocol.Event) []protocol.Effect {
				mine(f)
				if _, leave := ev.(protocol.Leave); leave {
					return []protocol.Effect{protocol.Exit{Reason: "goodbye"}}
				}
				return at("n1", func(*fake) []protocol.Effect {
					return []protocol.Effect{f.renewLease(time.Hour), f.operate(api.Start, 0)}
				})(f, ev)
			},
		},
		{
			name: "entries with a gap", rule: "store", group: `"n1 httpd"`,
			on: at("n1", func(*fake) []protocol.Effect {
				return []protocol.Effect{protocol.Store{Seq: 1, Entries: []protocol.Entry{{Index: 1}, {Index: 3}}}}
			}),
		},
		{
			name: "a core that panics", rule: "panic", group: `"n1 httpd"`,
			on: at("n1", func(*fake) []protocol.Effect { panic("broken") }),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			nodes := "cluster nodes=n1,n2"
			if len(tt.more) > 0 && strings.HasPrefix(tt.more[0], "cluster") {
				nodes, tt.more = tt.more[0], tt.more[1:]
			}
			w, _ := fakes(t, tt.on, nodes, "group web "+tt.group)
			for _, line := range append([]string{"boot all"}, append(tt.more, "run 3m")...) {
				w.perform(line)
			}
			b := w.Violation()
			if b == nil {
				t.Fatalf("no violation was reported")
			}
			if b.Rule != tt.rule || !strings.Contains(b.Text, tt.text) {
				t.Errorf("found %v; want rule %s and %q", b, tt.rule, tt.text)
			}
		})
	}
}

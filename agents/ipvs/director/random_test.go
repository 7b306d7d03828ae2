package director

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"haven/checks"
	"haven/config"
)

// Two invariants hold for any order of events. While the director is started or stopping
// and the node has the group's address, the service is in the table. Some time after the
// director has stopped and the address has gone, the table is empty.
func TestRandomSequences(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			play(t, func(t *testing.T, s *fixture) {
				r := rand.New(rand.NewPCG(seed, 1))
				d := pair("10.0.0.100:80", "10.0.0.21", "10.0.0.22")
				web := func(d config.Director) []Unit {
					units := web(d)
					units[0].Addresses = []netip.Addr{d.Virtual[0].Address.Addr()}
					return units
				}
				conf := func() []Unit {
					switch r.IntN(5) {
					case 0:
						return nil
					case 1:
						x := d
						x.Scheduler = "wlc"
						return web(x)
					case 2:
						x := d
						x.Check = config.HealthCheck{
							Type: config.CheckHTTP, Path: fmt.Sprint(r.IntN(3)), Interval: time.Second,
							Timeout: time.Second, Fall: 1, Rise: 1,
						}
						return web(x)
					case 3:
						return []Unit{in("shop", "ipvs", d)}
					}
					return web(d)
				}
				s.Configure(web(d))
				s.is(true, a, b)
				active, here := false, false
				story := ""
				for range 30 {
					n := r.IntN(9)
					story += fmt.Sprint(n)
					switch n {
					case 0:
						if !active && !here {
							s.Configure(web(d))
							s.Preinstall(t.Context(), "web")
							s.has("10.0.0.100")
							here = true
						}
					case 1:
						if !active && here {
							s.Configure(web(d))
							s.start()
							active = true
						}
					case 2:
						if here {
							if err := s.Stop(t.Context(), idOf("web", "ipvs")); err != nil {
								t.Fatal(err)
							}
							if r.IntN(2) == 0 { // the next member is slow to stop
								time.Sleep(time.Duration(r.IntN(60)) * time.Second)
								synctest.Wait()
							}
							if s.table() == "" {
								t.Fatal(story, ": the table was cleared before the address was removed")
							}
							s.has()
							active, here = false, false
						}
					case 3, 4:
						s.Configure(conf())
					case 5:
						s.is(r.IntN(2) == 0, []string{a, b}[r.IntN(2)])
					case 6:
						time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
					case 7:
						if active {
							s.Configure(web(d))
							synctest.Wait()
							s.stop()
							s.mu.Lock()
							s.health = map[string]checks.Health{}
							s.mu.Unlock()
							s.boot()
							s.Configure(web(d))
							time.Sleep(time.Duration(r.IntN(500)) * time.Millisecond)
							if running, _, err := s.Monitor(context.Background(), idOf("web", "ipvs"), true); err != nil || !running {
								t.Fatal(story, running, err)
							}
						}
					case 8:
						if active {
							if running, _, err := s.Monitor(context.Background(), idOf("web", "ipvs"), false); err != nil || !running {
								t.Fatal(story, running, err)
							}
						}
					}
					synctest.Wait()
					if here && active && s.table() == "" {
						t.Fatal(story, ": the address is present but the table is empty")
					}
					if !here && !active {
						time.Sleep(lingerTimeout + time.Second)
						synctest.Wait()
						if s.table() != "" || s.delays != 0 {
							t.Fatal(story, ": left over: ", s.table(), s.delays)
						}
					}
				}
			})
		})
	}
}

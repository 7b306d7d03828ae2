package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab"
	"haven/test/lab/testcluster"
)

const (
	// The least number of moves and applies in an hour.
	minMoves   = 3000
	minApplies = 500

	// A run has about sampleCount samples, and prints every printEvery-th.
	sampleCount = 120
	printEvery  = 10

	waitTimeout = 30 * time.Second
)

// soak is the cluster under test.
type soak struct {
	deck     campaign.Deck[operation]
	interval time.Duration // between two steps
	length   time.Duration // of the run

	*campaign.Trial
	cluster *testcluster.Cluster
	program string // the path of this program
	random  *rand.Rand
	active  configuration

	begin          time.Time
	moves, applies int
	samples        []snapshot
}

func (s *soak) open(t *campaign.Trial, programs testcluster.Programs) (err error) {
	s.Trial = t
	s.random = rand.New(rand.NewPCG(t.Seed, 0))
	s.program, err = os.Executable()
	if err != nil {
		return err
	}
	topology := lab.Topology{Links: lab.Links(2)}
	for _, name := range members {
		topology.Nodes = append(topology.Nodes, lab.NodeSpec{Name: name, Etc: map[string]string{"ready": "yes\n"}})
	}
	l, err := lab.New(topology)
	if err != nil {
		return err
	}
	s.cluster, err = testcluster.New(l, programs, s.active.text(s.program))
	if err != nil {
		return errors.Join(err, l.Close())
	}
	return nil
}

func (s *soak) Close() error { return s.cluster.Lab.Close() }

func (s *soak) Start(ctx context.Context) error {
	if err := s.cluster.Start(); err != nil {
		return err
	}
	if err := s.awaitOK(ctx); err != nil {
		return err
	}
	s.begin = time.Now()
	s.Log.Announcef("%v on two nodes and a witness", s.length)
	fmt.Println(heading())
	return s.takeSample(ctx)
}

func (s *soak) Next(number int) campaign.Fault {
	return &step{soak: s, operation: s.deck.Deal(s.random), due: s.begin.Add(time.Duration(number-1) * s.interval)}
}

func (s *soak) Finish(ctx context.Context) error {
	if err := s.awaitOK(ctx); err != nil {
		return err
	}
	s.Log.Announcef("%d moves and %d applies in %v", s.moves, s.applies, time.Since(s.begin).Round(time.Second))
	return errors.Join(checkPace(s.moves, s.applies, s.length), judge(os.Stdout, s.samples, s.moves >= minMoves && s.applies >= minApplies))
}

// checkPace returns an error if a run of that length has had too few moves or applies.
func checkPace(moves, applies int, length time.Duration) error {
	wantMoves := int(minMoves * length.Hours())
	wantApplies := int(minApplies * length.Hours())
	if moves < wantMoves || applies < wantApplies {
		return fmt.Errorf("%d moves and %d applies in %v are too few: want at least %d and %d", moves, applies, length, wantMoves, wantApplies)
	}
	return nil
}

func (s *soak) Logs(ctx context.Context) map[string]string {
	samples := heading() + "\n"
	for _, x := range s.samples {
		samples += x.String()
	}
	files := map[string]string{"samples.txt": samples}
	for _, name := range members {
		log, _ := os.ReadFile(filepath.Join(s.cluster.Lab.Node(name).Dir(), "havend.log"))
		files[name+".log"] = string(log)
		files[name+".status.txt"], _, _ = s.cluster.Haven(name, "status", "--why")
		for _, kind := range []string{"heap", "goroutine"} {
			profile, _ := s.cluster.Client(name).Profile(ctx, kind, time.Second) // empty if the daemon is down
			files[name+"."+kind+".pprof"] = string(profile)
		}
	}
	return files
}

// haven runs the command line on a node, and expects an exit code.
func (s *soak) haven(node string, wantCode int, args ...string) error {
	s.Log.Printf("%s# haven %s", node, strings.Join(args, " "))
	out, code, err := s.cluster.Haven(node, args...)
	if err == nil && code != wantCode {
		err = fmt.Errorf("haven %s on %s: %w", strings.Join(args, " "), node, campaign.ExitError{Code: code, Output: out})
	}
	return err
}

// awaitOK waits until every member's status is OK, and the groups serve.
func (s *soak) awaitOK(ctx context.Context) error {
	return campaign.Await(ctx, s.Log, waitTimeout, func() error {
		for _, name := range members {
			if err := s.haven(name, 0, "status", "-s"); err != nil {
				return err
			}
		}
		return s.checkServing(ctx)
	})
}

// ownerOf returns the node whose kernel has a group's virtual IP. There must be exactly one.
func (s *soak) ownerOf(g group) (string, error) {
	var owners []string
	for _, name := range nodes {
		if s.cluster.Lab.Node(name).HasAddress(g.address) {
			owners = append(owners, name)
		}
	}
	if len(owners) != 1 {
		return "", fmt.Errorf("the virtual IP of %s is on %q", g.name, owners)
	}
	return owners[0], nil
}

// checkServing returns nil if each group has one owner, and that of web has run its hook and answers the client.
func (s *soak) checkServing(ctx context.Context) error {
	for _, g := range s.active.groups() {
		if _, err := s.ownerOf(g); err != nil {
			return err
		}
	}
	owner, err := s.ownerOf(web)
	if err != nil {
		return err
	}
	role, _ := os.ReadFile(rootOf(s.cluster.Lab.Node(owner)) + roleFile)
	if string(role) != "start\n" {
		return fmt.Errorf("the last hook of web on its owner %s was %q", owner, role)
	}
	answer, err := s.request(ctx)
	if err == nil && answer != owner {
		err = fmt.Errorf("web is on %s, but %q answers", owner, answer)
	}
	return err
}

// request returns the service's answer to the lab's client.
func (s *soak) request(ctx context.Context) (string, error) {
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = s.cluster.Lab.Client().Do(func() (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+netip.AddrPortFrom(web.address, servicePort).String(), nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// rootOf returns a node's root directory, as seen from outside.
func rootOf(n *lab.Node) string { return fmt.Sprintf("/proc/%d/root", n.PID()) }

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
)

// Operator talks to the daemons of a cluster through their control sockets and
// the command line. It is safe for concurrent use.
type Operator struct {
	haven  string // path of the command line
	socket func(node string) string

	mu      sync.Mutex
	clients map[string]*control.Client // by the path of the socket
}

func newOperator(haven string, socket func(node string) string) *Operator {
	return &Operator{haven: haven, socket: socket, clients: map[string]*control.Client{}}
}

func (o *Operator) generateKey(file string) error {
	out, err := exec.Command(o.haven, "key", "generate", file).CombinedOutput()
	if err != nil {
		return fmt.Errorf("generate key: %w: %s", err, out)
	}
	return nil
}

// Client talks to a node's daemon. It stays valid until the node's next boot.
func (o *Operator) Client(node string) *control.Client {
	path := o.socket(node)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.clients[path] == nil {
		o.clients[path] = control.Dial(path)
	}
	return o.clients[path]
}

// Status asks a node's daemon.
func (o *Operator) Status(node string) (control.Report, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return o.Client(node).Status(ctx)
}

// Haven runs the command line against a node's daemon and returns what it
// printed, and its exit code.
func (o *Operator) Haven(node string, args ...string) (string, int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, o.haven, append([]string{"--socket", o.socket(node)}, args...)...)
	cmd.WaitDelay = 10 * time.Second // on a busy machine the output is read long after the exit
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() >= 0 {
		return string(out), exit.ExitCode(), nil
	}
	if err != nil {
		return string(out), -1, fmt.Errorf("run haven %s: %w", strings.Join(args, " "), err)
	}
	return string(out), 0, nil
}

// Runs returns nil if the node observer reports the group as running on owner.
func (o *Operator) Runs(observer, group, owner string) error {
	report, err := o.Status(observer)
	if err != nil {
		return err
	}
	for _, g := range report.Groups {
		if g.Name != group {
			continue
		}
		if g.State == api.GroupRunning && g.Owner == owner {
			return nil
		}
		return fmt.Errorf("%s says: group %s is %s on %q, not running on %q", observer, group, g.State, g.Owner, owner)
	}
	return fmt.Errorf("%s knows no group %s", observer, group)
}

// Online returns nil if the node observer has a coordinator and sees exactly these
// nodes online (witnesses included), and all are voters again.
func (o *Operator) Online(observer string, nodes ...string) error {
	report, err := o.Status(observer)
	if err != nil {
		return err
	}
	if report.Coordinator == "" || report.Waiting != "" {
		return fmt.Errorf("%s has no coordinator: %s", observer, report.Waiting)
	}
	online := map[string]bool{}
	for _, n := range report.Nodes {
		if n.State == api.NodeOnline && n.Voter && !n.Learner {
			online[n.Name] = true
		}
	}
	for _, name := range nodes {
		if !online[name] {
			return fmt.Errorf("%s does not see %s online and voting: %+v", observer, name, report.Nodes)
		}
		delete(online, name)
	}
	if len(online) > 0 {
		return fmt.Errorf("%s sees %v online too", observer, online)
	}
	return nil
}

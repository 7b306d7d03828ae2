// Package incidents connects a node's health.Tracker to the alerts, to its disk and to the other nodes. So an incident
// is alerted once and resolved once, also across restarts and a change of coordinator.
//
// Incidents are not in the cluster's log, because the most important incidents occur when the log cannot be written.
package incidents

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control/alerts"
	"haven/control/health"
	"haven/internal/nodefile"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
)

// MethodIncidents exchanges what has been alerted.
const MethodIncidents peers.Method[[]health.Incident, []health.Incident] = peers.NameIncidents

// Options configures a Keeper. All fields are required.
type Options struct {
	File      string // keeps the incidents across restarts
	Log       *slog.Logger
	Published *published.State
	Peers     *peers.Client
	Alerts    *alerts.Alerter
	Record    func(api.Notice) // adds to the history
	Request   func(context.Context, api.Request) (api.RequestResult, error)
}

// Keeper keeps a node's incidents. It is safe for concurrent use.
type Keeper struct {
	options Options
	changed chan struct{} // wakes Share
	loaded  chan struct{} // closed when the file has been read

	mu      sync.Mutex
	tracker health.Tracker
	encoded string // the tracker's incidents as JSON
}

// New returns a Keeper. The file is not read until Share is called.
func New(o Options) *Keeper {
	return &Keeper{options: o, changed: make(chan struct{}, 1), loaded: make(chan struct{})}
}

const (
	// loadTimeout is how long an alert waits for a disk that hangs. An alert that is sent after the timeout may repeat
	// one of the previous daemon.
	loadTimeout = 2 * time.Second
	// maxIdle is the longest time between two calls of Observe: some problems arise by the clock alone.
	maxIdle = time.Minute
)

// Observe takes the newest status and its verdict, and sends the alerts that are due. It returns when to call it again
// if nothing changes.
func (k *Keeper) Observe(ctx context.Context, s *api.Status, v health.Verdict) (next time.Time) {
	select {
	case <-k.loaded:
	case <-time.After(loadTimeout):
	}
	now := time.Now()
	k.mu.Lock()
	changes := k.tracker.Observe(s, v, now)
	unresolved := health.Unresolved(s, v, k.tracker.Incidents())
	due := k.tracker.Next()
	k.encode()
	k.mu.Unlock()

	for _, x := range changes.Incidents {
		k.options.Record(x.Notice())
		k.options.Alerts.Send(alerts.FromIncident(x))
	}
	var open []alerts.Event
	for _, x := range unresolved {
		open = append(open, alerts.FromIncident(x))
	}
	next = now.Add(maxIdle)
	for _, at := range []time.Time{due, k.options.Alerts.Remind(open, now)} {
		if !at.IsZero() && at.Before(next) {
			next = at
		}
	}
	k.endAcknowledgements(ctx, changes.Expired)
	return next
}

func (k *Keeper) endAcknowledgements(ctx context.Context, keys []problem.Key) {
	if len(keys) == 0 {
		return
	}
	req := api.Request{Verb: api.RequestUnacknowledge, By: "havend"}
	for _, key := range keys {
		req.Acknowledgements = append(req.Acknowledgements, api.Acknowledgement{Key: key})
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	_, _ = k.options.Request(ctx, req) // the next Observe tries again
}

// encode wakes Share if the incidents have changed. The caller holds mu.
func (k *Keeper) encode() {
	encoded := peers.JSON(k.tracker.Incidents())
	if encoded == k.encoded {
		return
	}
	k.encoded = encoded
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

// current returns the incidents, and their JSON.
func (k *Keeper) current() (incidents []health.Incident, encoded string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.tracker.Incidents(), k.encoded
}

// merge takes incidents, and returns those that are news.
func (k *Keeper) merge(incidents []health.Incident) []health.Incident {
	k.mu.Lock()
	defer k.mu.Unlock()
	news := k.tracker.Merge(incidents)
	k.encode()
	return news
}

// learn merges the incidents of another node, and adds its alerts to this node's history.
func (k *Keeper) learn(incidents []health.Incident) {
	for _, x := range k.merge(incidents) {
		k.options.Record(x.Notice())
	}
}

// HandleExchange handles MethodIncidents.
func (k *Keeper) HandleExchange(_ context.Context, r peers.Request[[]health.Incident]) ([]health.Incident, error) {
	k.learn(r.Arg)
	incidents, _ := k.current()
	return incidents, nil
}

// Share reads the file. Until ctx ends it then writes each change to the file, and exchanges the incidents with each
// node that is present or returns. A witness sends no alerts, and learns of none.
func (k *Keeper) Share(ctx context.Context) {
	saves := make(chan struct{}, 1)
	go k.keepFile(ctx, saves)     // the disk may hang
	shared := map[string]string{} // what each node that is present is known to have
	for {
		statusChanged := k.options.Published.Changed()
		var retry <-chan time.Time
		if !k.exchange(ctx, shared) {
			retry = time.After(time.Second)
		}
		select {
		case <-k.changed:
			select {
			case saves <- struct{}{}:
			default:
			}
		case <-statusChanged:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// exchange exchanges the incidents with the nodes that may not have them, and reports whether all have answered.
func (k *Keeper) exchange(ctx context.Context, shared map[string]string) bool {
	s := k.options.Published.Status()
	incidents, own := k.current()
	behind := map[string]bool{}
	for _, n := range s.Nodes {
		switch {
		case !n.IsPresent() || !s.Quorum:
			delete(shared, n.Name)
		case n.Name != s.Node && !n.Witness && !s.OnWitness() && shared[n.Name] != own:
			behind[n.Name] = true
		}
	}
	if len(behind) == 0 {
		return true
	}
	request := func(n api.NodeStatus) ([]health.Incident, bool) { return incidents, behind[n.Name] }
	for node, answer := range k.options.Peers.CallAll(ctx, MethodIncidents, request, nil) {
		if answer.Err == nil { // after a refusal, asking again would not help
			k.learn(answer.Result)
		}
		shared[node] = own
		delete(behind, node)
	}
	return len(behind) == 0
}

// keepFile reads the file, and then writes it at each request.
func (k *Keeper) keepFile(ctx context.Context, saves <-chan struct{}) {
	file := nodefile.Durable(k.options.File)
	saved, err := file.Read()
	if errors.Is(err, nodefile.ErrAbsent) {
		saved, err = []byte("null"), nil
	}
	var incidents []health.Incident
	if err == nil {
		err = json.Unmarshal(saved, &incidents)
	}
	if err == nil {
		k.merge(incidents)
	} else {
		k.options.Log.Warn("cannot read the list of incidents: their alerts may be repeated", "file", k.options.File, "error", err)
	}
	close(k.loaded)

	for {
		select {
		case <-saves:
		case <-ctx.Done():
			return
		}
		_, text := k.current()
		if text == string(saved) {
			continue
		}
		saved = []byte(text)
		if err := file.Write(saved); err != nil {
			k.options.Log.Warn("cannot save the list of incidents: after a restart their alerts may be repeated", "error", err)
		}
	}
}

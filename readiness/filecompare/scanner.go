package filecompare

import (
	"context"
	"maps"
	"sync"
	"time"

	"haven/internal/blocking"
	"haven/internal/child"
	"haven/internal/diag"
	"haven/problem"
	"haven/readiness/internal/servicefiles"
)

// Only a child process reads the files. The daemon keeps the results, and takes stamps to tell when they are outdated.

const (
	stampTimeout = 3 * time.Second
	// maxScanAge is how long a result lasts while its stamp is unchanged. A path that was not selected may have appeared.
	maxScanAge = 10 * time.Minute
	// retryInterval is the pause after a failed child, which may have used a processor until its deadline.
	retryInterval = time.Minute
)

// ScanTask scans the files of a group in a child process.
var ScanTask = &child.Task[scanOrder, scanResult]{Name: "files", Timeout: 14 * time.Second, Do: scanFiles}

// scanOrder asks for the inventory of a group's files on this node.
type scanOrder struct {
	Set  servicefiles.Set
	Node string // this node
	// Used is the selection of the reference. If it is nil, this node is the reference, and selects by Here and There.
	Used        *servicefiles.Selection
	Here, There servicefiles.Usage
}

// scanResult is the result of a scanOrder. It is never modified.
type scanResult struct {
	inventory
	Stamp   string // of the selected files, before they were read
	Failure *failure
}

// failure says why a node has no inventory.
type failure struct {
	Node       string         `json:"node"`
	Cause      string         `json:"cause,omitempty"`
	Output     problem.Output `json:"output,omitempty"`
	IsTooLarge bool           `json:"too_large,omitempty"`
}

func (f *failure) Error() string { return "on " + f.Node + ", " + diag.Join(f.Cause, f.Output) }

// failedScan returns the result of an order that has not been carried out.
func failedScan(order scanOrder, err error) scanResult {
	why := diag.Of(err)
	return scanResult{Failure: &failure{Node: order.Node, Cause: why.Cause, Output: why.Output}}
}

func scanFiles(_ context.Context, order scanOrder) (r scanResult, err error) {
	if order.Used != nil {
		r.Used = *order.Used
	} else {
		r.Used = order.Set.Select(order.Here, order.There)
	}
	set := order.Set.With(r.Used, order.Node)
	r.Stamp = set.ScanStamp()
	r.Manifest, err = set.Scan()
	if err != nil {
		r.Failure = &failure{Node: order.Node, Cause: err.Error(), IsTooLarge: true}
	}
	return r, nil
}

// scanner has files scanned, unless they are unchanged. It is safe for concurrent use.
type scanner struct {
	run      func(context.Context, scanOrder) (scanResult, error) // ScanTask.Run
	stamping blocking.Gate

	mu    sync.Mutex
	known map[scanKey]knownScan
}

// scanKey is a group, and the node for whose comparison its files were scanned.
type scanKey struct{ node, group string }

type knownScan struct {
	scanResult
	order   string // its fingerprint
	expires time.Time
}

// scan returns the known result of an order if that result still holds, and otherwise a new one.
func (s *scanner) scan(ctx context.Context, key scanKey, order scanOrder) scanResult {
	known := s.recall(key)
	if known.order != fingerprint(order) || time.Now().After(known.expires) {
		return s.rescan(ctx, key, order)
	}
	if known.Stamp == "" { // the child has failed
		return known.scanResult
	}

	limited, cancel := context.WithTimeoutCause(ctx, stampTimeout, diag.New("a file system does not respond"))
	defer cancel()
	stamp, err := blocking.CallGated(limited, &s.stamping, func(context.Context) (string, error) {
		return order.Set.With(known.Used, order.Node).ScanStamp(), nil
	})
	switch {
	case err != nil:
		return failedScan(order, err)
	case stamp != known.Stamp:
		return s.rescan(ctx, key, order)
	}
	return known.scanResult
}

// rescan has a child carry out an order. It also discards the expired results, whose groups may have been deleted.
func (s *scanner) rescan(ctx context.Context, key scanKey, order scanOrder) scanResult {
	result, err := s.run(ctx, order)
	lifetime := maxScanAge
	if err != nil {
		result = failedScan(order, err)
		lifetime = retryInterval
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(s.known, func(_ scanKey, old knownScan) bool { return now.After(old.expires) })
	s.known[key] = knownScan{scanResult: result, order: fingerprint(order), expires: now.Add(lifetime)}
	return result
}

func (s *scanner) recall(key scanKey) knownScan {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known[key]
}

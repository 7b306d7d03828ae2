package resources

import (
	"sync"

	"haven/config"
)

// fakeView is the cluster as a test wants it.
type fakeView struct {
	mu      sync.Mutex
	config  *config.Cluster
	frozen  string // group
	changed chan struct{}
}

func newFakeView() *fakeView { return &fakeView{changed: make(chan struct{})} }

func (v *fakeView) Config() (*config.Cluster, string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.config == nil {
		return nil, ""
	}
	return v.config, v.config.Digest()
}
func (v *fakeView) InMaintenance(group string) bool { return v.Frozen(group) }

func (v *fakeView) Unmanaged(group string) bool { return v.Frozen(group) }

func (v *fakeView) NewestCopy(_, _ string) string { return "" }

func (v *fakeView) Frozen(group string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.frozen == group
}
func (v *fakeView) Changed() <-chan struct{} { v.mu.Lock(); defer v.mu.Unlock(); return v.changed }
func (v *fakeView) groups(g ...config.Group) { v.do(func() { v.config = &config.Cluster{Groups: g} }) }

// do makes a change and signals it.
func (v *fakeView) do(f func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f()
	close(v.changed)
	v.changed = make(chan struct{})
}

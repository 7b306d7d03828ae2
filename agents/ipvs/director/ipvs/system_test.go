package ipvs

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/config"
)

// needNone skips where the kernel has IPVS.
func needNone(t *testing.T) {
	t.Helper()
	if n, err := lookUpFamily(""); err != nil || n != 0 {
		t.Skipf("this kernel has IPVS loaded (family %d, %v), the test needs one without", n, err)
	}
}

// Without IPVS, every call returns an error that names the fix. No call may reach
// moby/ipvs, which would report success.
func TestWithoutIPVS(t *testing.T) {
	needNone(t)
	loaded := []string{}
	k := NewSystem(Options{Load: func(_ context.Context, module string) error {
		loaded = append(loaded, module)
		return errors.New("FATAL: Module ip_vs not found in directory /lib/modules/6.1.0-40-amd64")
	}})
	defer k.Close()
	v := config.Virtual{Mark: 1}
	_, listErr := k.List(t.Context())
	_, daemonsErr := k.Daemons(t.Context())
	for name, err := range map[string]error{
		"list": listErr, "daemons": daemonsErr,
		"add service": k.AddService(t.Context(), Service{Virtual: v, Scheduler: "rr"}), "delete service": k.DeleteService(t.Context(), v),
		"add server": k.AddServer(t.Context(), v, Server{}), "start daemon": k.StartDaemon(t.Context(), Master, Daemon{"lo", 1}),
	} {
		var missing *MissingError
		// The message starts with the cause. The failed operation does not matter.
		if !errors.As(err, &missing) || missing.Module != "ip_vs" || !strings.Contains(err.Error(), "/lib/modules/6.1.0-40-amd64") ||
			!strings.HasPrefix(err.Error(), "this node's kernel has no IPVS: ") {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if len(loaded) != 6 {
		t.Errorf("loaded %v, want ip_vs for each of 6 calls", loaded)
	}
	cachedFamily.Lock()
	defer cachedFamily.Unlock()
	if cachedFamily.family != 0 {
		t.Error("moby/ipvs was reached")
	}
}

// A module that loads but does not answer counts as missing.
func TestLoadedAndNotThere(t *testing.T) {
	needNone(t)
	k := NewSystem(Options{Load: func(context.Context, string) error { return nil }})
	_, err := k.List(t.Context())
	var missing *MissingError
	if !errors.As(err, &missing) || missing.Module != Module || missing.Reason != nil || !strings.Contains(err.Error(), Module) {
		t.Errorf("got %v", err)
	}
}

// Up to maxStuck hung calls are abandoned. After that, new calls fail until one returns.
func TestStuckCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := NewSystem(Options{})
		free := make(chan struct{})
		try := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := callWithDeadline(ctx, k, func() (int, error) { <-free; return 0, nil })
			return err
		}
		for range maxStuck {
			begin := time.Now()
			if err := try(); !errors.Is(err, context.DeadlineExceeded) || time.Since(begin) != time.Second {
				t.Errorf("got %v after %s", err, time.Since(begin))
			}
		}
		if err := try(); err == nil || !strings.Contains(err.Error(), "have not returned") {
			t.Errorf("got %v", err)
		}
		close(free)
		synctest.Wait()
		if err := try(); err != nil {
			t.Errorf("after the hung calls returned: %v", err)
		}
	})
}

func TestModprobe(t *testing.T) {
	if err := modprobe(t.Context(), "haven_no_such_module"); err == nil {
		t.Error("a module that does not exist was loaded")
	}
}

package drbd

import "testing"

func TestOnlyAResourceThatFreezesFencesItself(t *testing.T) {
	const (
		policy = "fencing resource-and-stonith;"
		volume = "volume 0 { device minor 0; disk { " + policy + " } } "
		host   = "_this_host { volume 0 { device minor 0; } } "
	)
	for shown, want := range map[string]bool{
		"net { } _this_host { " + volume + "}":                          true,
		"net { protocol C; } _this_host { " + volume + "}":              true,
		"net { protocol B; } _this_host { " + volume + "}":              false,
		"net { allow-two-primaries yes; } _this_host { " + volume + "}": false,
		"_this_host { " + volume + "volume 1 { device minor 1; } }":     false,
		host: false,
		host + "connection { net { " + policy + " } }":                        true,
		host + "connection { net { protocol A; " + policy + " } }":            false,
		host + "connection { net { fencing resource-only; } }":                false,
		host + "connection { net { " + policy + " } } connection { net { } }": false,
	} {
		r, _ := parseConf("resource r0 { " + shown + " }").Resource("r0")
		if err := checkFreezes(r.body); (err == nil) != want {
			t.Errorf("%s: got %v, want it to freeze: %v", shown, err, want)
		}
	}
}

func TestOnlyHavensHandlerCounts(t *testing.T) {
	for handler, want := range map[string]bool{
		"/usr/bin/haven drbd fence-peer":         true,
		"/usr/bin/haven drbd fence-peer; exit 7": false,
		"/usr/lib/drbd/crm-fence-peer.sh":        false,
		"":                                       false,
	} {
		r, _ := parseConf(`resource r0 { handlers { fence-peer "` + handler + `"; } }`).Resource("r0")
		if got := asksHaven(&r); got != want {
			t.Errorf("%q: got %v, want %v", handler, got, want)
		}
	}
}

package checks

import (
	"testing"

	"haven/config"
)

func TestNoPasswordWhereTheServerCannotBeVerified(t *testing.T) {
	for kind, want := range map[config.CheckType]string{config.CheckIMAPS: "sesame", config.CheckIMAP: "", config.CheckRedis: ""} {
		got, err := password(config.HealthCheck{Type: kind, Password: "sesame", Verify: true})
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, error %v", kind, got, err)
		}
	}
}

package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config"
	"haven/config/key"
	"haven/test/support/capped"
)

func TestLimitsOfFiles(t *testing.T) {
	huge := filepath.Join(t.TempDir(), "huge")
	if err := os.WriteFile(huge, []byte("a"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 8<<30); err != nil { // a sparse file
		t.Fatal(err)
	}
	refuses := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	capped.Run(t, func() {
		_, err := config.ReadLimited(huge)
		refuses(err, "the limit for a configuration file is 1048576")
		_, err = config.ReadLimited("/dev/zero")
		refuses(err, "not a regular file")
		_, err = config.ReadSecret(huge)
		refuses(err, "longer than 4096 bytes")
		_, err = key.Read(huge)
		refuses(err, "4096")

		var keys key.Keys
		for range 17 {
			keys = append(keys, key.New())
		}
		_, err = key.Parse(keys.Text())
		refuses(err, "more than 16 keys")
	})
}

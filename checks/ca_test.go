package checks

import (
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"haven/config"
	"haven/test/support/capped"
	"haven/test/support/saved"
)

func TestSavedFormsAndLimitOfTheCAFile(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	load := func(content []byte) error {
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := tlsConfig(Target{Check: config.HealthCheck{Verify: true, CA: file}}, "example.com")
		return err
	}
	clean := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	saved.Format{}.Each(string(clean), func(name string, content []byte) {
		if err := load(content); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	})
	capped.Run(t, func() {
		if load(append(clean, make([]byte, maxCAFileBytes)...)) == nil {
			t.Error("a file beyond the limit is accepted")
		}
	})
}

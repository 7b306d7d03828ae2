package config_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/config"
	"haven/config/key"
	"haven/test/support/saved"
)

func TestSavedFormsOfSecrets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	write := func(content []byte) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	saved.Format{}.Each("pä ss\n", func(name string, content []byte) {
		write(content)
		if got, err := config.ReadSecret(path); got != "pä ss" || err != nil {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	})
	write([]byte("p\x00w\x00"))
	if _, err := config.ReadSecret(path); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("UTF-16 without a mark: %v", err)
	}

	keys := key.Keys{key.New(), key.New()}
	saved.Format{Comment: "# Schlüssel", Spaces: " \t\u00a0"}.Each(string(keys.Text()), func(name string, content []byte) {
		write(content)
		if got, err := key.Read(path); !slices.Equal(got, keys) || err != nil {
			t.Errorf("%s: %v", name, err)
		}
	})
	if _, err := key.Parse(append([]byte("\u200b"), keys.Text()...)); err == nil || !strings.Contains(err.Error(), "U+200B") {
		t.Errorf("an invisible character: %v", err)
	}
}

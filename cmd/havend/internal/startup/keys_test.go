package startup

import (
	"os"
	"path/filepath"
	"testing"
)

// crc has no secret, so it must never yield a key. The daemon then waits for its own key file.
func TestAuthkeysWithoutSecret(t *testing.T) {
	dir := t.TempDir()
	s := Settings{HeartbeatDir: dir, Key: filepath.Join(dir, "key")}
	authkeys := filepath.Join(dir, "authkeys")
	for text, want := range map[string]string{"auth 1\n1 sha1 secret\n": authkeys, "auth 1\n1 crc\n2 sha1 HI!\n": s.Key} {
		if err := os.WriteFile(authkeys, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		keys, err := s.ReadKeys()
		if s.KeyFile() != want || (err == nil) != (want == authkeys) || (err == nil) != (len(keys) > 0) {
			t.Errorf("%q: %d keys from %s, %v", text, len(keys), s.KeyFile(), err)
		}
	}
}

package postgresql

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"haven/internal/diag"
)

// account is the role with which replicas log in.
const account = "haven"

// rewindFunctions are those that pg_rewind calls; a replica can read the same files by a base backup anyway.
const rewindFunctions = `pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),
	pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean)`

// ensureAccount creates or repairs the replication account. It writes nothing if the account is correct.
func (s *server) ensureAccount(ctx context.Context, c *session) error {
	secret, err := scramVerifier(s.Password())
	if err != nil {
		return err
	}
	rows, err := c.rows(ctx, fmt.Sprintf(`select rolcanlogin and rolreplication and rolpassword = %s
		and has_function_privilege(oid, 'pg_read_binary_file(text)', 'execute') from pg_authid where rolname = '%s'`,
		quoteLiteral(secret), account))
	if err != nil {
		return err
	}
	if len(rows) == 1 && rows[0].isTrue(0) {
		return nil
	}

	verb := "create"
	if len(rows) == 1 {
		verb = "alter"
	}
	statements := fmt.Sprintf(`%[1]s role %[2]s login replication password %[3]s;
		grant connect, temporary on database postgres to %[2]s; grant execute on function %[4]s to %[2]s`,
		verb, account, quoteLiteral(secret), rewindFunctions)
	if _, err := c.rows(ctx, statements); err != nil {
		return diag.Errorf("cannot create the replication account: %w", err)
	}
	return nil
}

// scramVerifier returns what the server stores for a password (RFC 5803), so that the password itself appears in no
// statement or log. The password is random, so the salt can be derived from the password. That makes the result
// comparable with what the server already has.
func scramVerifier(password string) (string, error) {
	const rounds = 4096
	mac := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	salt := mac([]byte(password), "salt")[:16]
	salted, err := pbkdf2.Key(sha256.New, password, salt, rounds, sha256.Size)
	stored := sha256.Sum256(mac(salted, "Client Key"))
	serverKey := mac(salted, "Server Key")
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", rounds, encode(salt), encode(stored[:]), encode(serverKey)), err
}

package redact_test

import (
	"fmt"
	"strings"
	"testing"

	"haven/config"
	"haven/config/haventoml"
	"haven/config/redact"
)

func TestHidePasswords(t *testing.T) {
	for text := range strings.Lines(`mysqladmin --password=CANARY ping
mysqladmin --password CANARY ping
mysqladmin --password='a CANARY' ping
mysqladmin --password="a CANARY" ping
check "mysqladmin --password=\"a CANARY\" ping"
x --password=a,CANARY;CANARY
mysqladmin -uroot -pCANARY ping
mysqladmin -p'a CANARY' ping
["/bin/x", "--db-pass", "CANARY"]
["/bin/x", "-pCANARY"]
exec::/bin/x::--password::CANARY
PGPASSWORD=CANARY psql
MYSQL_PWD=CANARY REDISCLI_AUTH=CANARY SSHPASS=CANARY AWS_SECRET_ACCESS_KEY=CANARY x
psql "host=a password = CANARY"
psql postgres://me:a@CANARY@host/db
redis://:CANARY@host
curl https://host/?api_key=CANARY
curl -u me:CANARY --user=me:CANARY -ume:CANARY
curl -H 'Authorization: Bearer CANARY' -H "authorization: Basic CANARY" -H 'X-Api-Key: CANARY'
{"password":"a CANARY","Authorization": "Bearer CANARY"}
password: CANARY
redis-cli -h a -a CANARY ping
sshpass -p CANARY ssh
ipmitool -H a -P CANARY
ldapsearch -x -w CANARY
smbclient -U me%CANARY
CREATE USER a IDENTIFIED BY 'CANARY'`) {
		if got := redact.HidePasswords(text); strings.Contains(got, "CANARY") || redact.HidePasswords(got) != got {
			t.Errorf("%s → %s → %s", text, got, redact.HidePasswords(got))
		}
	}
	for text := range strings.Lines(`check /dev/sda (e2fsck -p; a longer start_timeout lets it finish): e2fsck -p could not fix it
parameter password_file: read /etc/haven/secret: mode 0644 lets others read it
x --password-file /etc/a password_file=/etc/a
login: connect http://10.0.0.1:80/a@b: journalctl -u havend -n 50
all checks pass: pg_isready -p 5432`) {
		if got := redact.HidePasswords(text); got != text {
			t.Errorf("%s → %s", text, got)
		}
	}
}

// TestCensor: a password from a command is removed even where nothing announces it.
func TestCensor(t *testing.T) {
	with := func(secret string) *config.Cluster {
		loaded, err := haventoml.Parse("haven.toml", []byte(strings.ReplaceAll(`cluster = "c"
[nodes]
n1 = ["10.0.0.11"]
[groups]
db = { line = "n1 db exec::/bin/x::--token::$3", needs = ["own"] }
[resources.db]
agent = "exec"
params = { command = "PGPASSWORD=$1 psql -p5432" }
[checks.own]
type = "exec"
command = ["/bin/x", "--password", "$2"]
`, "$", secret)))
		if err != nil {
			t.Fatal(err)
		}
		return &loaded.Cluster
	}
	if got := redact.Censor(with("CANARY"))("CANARY1, CANARY2 and CANARY3 are wrong at 5432"); got != "REMOVED, REMOVED and REMOVED are wrong at 5432" {
		t.Error(got)
	}
	if got := fmt.Sprint(haventoml.Diff(with("CANARY"), with("CANARY0")), haventoml.Diff(&config.Cluster{}, with("CANARY"))); strings.Contains(got, "CANARY") {
		t.Error(got)
	}
}

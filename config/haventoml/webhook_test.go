package haventoml

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"haven/config"
	"haven/config/redact"
)

const beforeWebhook = "cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.1\"]\n[alerts.chat]\n"

func TestWebhookURLIsSecret(t *testing.T) {
	load := func(line string) *config.Cluster {
		l, err := Parse("haven.toml", []byte(beforeWebhook+line))
		if err != nil {
			t.Fatal(err)
		}
		return &l.Cluster
	}
	const url = "https://chat.example.org/hooks/CANARY1?key=CANARY2"
	none, one, other := load(`exec = "/bin/true"`), load(`webhook = "`+url+`"`), load(`webhook = "https://CANARY.example.org/"`)
	shown := []string{
		fmt.Sprint(Diff(none, one), Diff(one, other), Diff(one, none), Diff(&config.Cluster{}, one)), redact.Censor(one)("cannot reach " + url),
		redact.Redactor(one)("cannot reach " + url), redact.Redactor(nil)(beforeWebhook + `webhook = '` + url + `'`),
	}
	if len(Diff(one, other)) != 1 {
		t.Errorf("another URL is no change: %v", Diff(one, other))
	}
	for _, line := range []string{
		`webhook = "chat.example.org/CANARY"`, `webhook = "https://x/%zCANARY"`, `webhook = https://x/CANARY`, `webhook = "https://x/CANARY`,
		`webhook = ["https://x/CANARY"]`, `webhook_file = "https://x/CANARY"`, `url = "https://x/CANARY"`, `webhok = "https://x/CANARY"`,
		"webhook = \"https://x/CANARY\"\nwebhook_file = \"/x\"", "webhook = \"https://x/CANARY\"\nwebhook = \"https://x/CANARY\"",
	} {
		_, err := Parse("haven.toml", []byte(beforeWebhook+line))
		if err == nil {
			t.Fatalf("%s is accepted", line)
		}
		b, _ := json.Marshal(err)
		shown = append(shown, err.Error(), string(b))
	}
	for _, line := range []string{`webhook = "https://x/CANARY"`, `webhook = "x/CANARY"`, `chat = "https://x/CANARY"`} {
		_, err := Parse("haven.toml", []byte(strings.Replace(beforeWebhook, "alerts.chat", "alerts", 1)+line))
		if err == nil {
			t.Fatalf("%s is accepted directly under [alerts]", line)
		}
		shown = append(shown, err.Error())
	}
	for _, text := range shown {
		if strings.Contains(text, "CANARY") {
			t.Errorf("the URL is shown: %s", text)
		}
	}
}

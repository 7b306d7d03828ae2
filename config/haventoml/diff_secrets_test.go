package haventoml

import (
	"fmt"
	"strings"
	"testing"

	"haven/config"
)

func TestDiffHidesResourceSecrets(t *testing.T) {
	with := func(secret string) *config.Cluster {
		r := config.Resource{
			Name: "db", Agent: "db", Args: []string{"token=" + secret},
			Params: map[string]string{"db_passwd": secret, "options": "rw,password=" + secret},
		}
		return &config.Cluster{Groups: []config.Group{{Name: "db", Text: "n1 db::token=" + secret, Resources: []config.Resource{r}}}}
	}
	a, b := with("hunter1"), with("hunter2")
	got := fmt.Sprint(Diff(a, b), Diff(&config.Cluster{}, a), Diff(a, &config.Cluster{}))
	if strings.Contains(got, "hunter") || !strings.Contains(got, "parameter db_passwd changed") {
		t.Error(got)
	}
}

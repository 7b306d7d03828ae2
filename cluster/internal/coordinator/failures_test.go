package coordinator

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

func TestWhichChecksMustPassAgain(t *testing.T) {
	exporterFails := func(onFailure config.OnFailure) change {
		return func(f *fixture) {
			withResource(config.Resource{Name: "exporter", Agent: "exporter", OnFailure: onFailure})(f)
			f.web.Failures = []api.Failure{{Resource: "ip", Node: f.web.Owner, Fatal: true, Check: api.CheckPersistent}}
			reporting(f.web.Owner, func(r *protocol.GroupReport) {
				r.Resources = []api.ResourceStatus{{Name: "ip", Check: api.CheckOK}, {Name: "exporter", Check: api.CheckFailed}}
			})(f)
		}
	}
	rule := func(f *fixture) bool {
		f.decidePassingChecks(f.web)
		return len(f.proposals()) > 0
	}
	verify(t, nil, rule, []example[bool]{
		{"the incident lasts while another check fails", false, given(exporterFails(config.FailRestart))},
		{"a check whose failures are ignored may fail for ever", true, given(exporterFails(config.FailIgnore))},
	})
}

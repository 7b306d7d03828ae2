package e2e

import (
	"bytes"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/test/lab/scenario"
	"haven/test/support/machine"
)

// quick lists the tests that `make test` runs, with their subtests: at least one for each area. Together they may take
// about 500 s, which is 100 s with six at a time. All others, including new ones, are slow cases. The tests on loopback
// always run, because they are the only ones where namespaces are forbidden.
var quick = []string{
	// Failover.
	"TestPowerCutOfTheOwner",
	"TestPowerCutOfTheCoordinator/two_and_a_witness",
	"TestPowerCutOfTheStandby/two_nodes",
	"TestPowerCutIPv6",
	"TestFailback/auto_failback=true/two_nodes",

	// Network partitions and quorum loss.
	"TestOneOfTwoLinksCut/two_nodes",
	"TestAllLinksCutAndHealed",
	"TestOwnerCutOffFromItsPeersOnly/two_and_a_witness",
	"TestPathBetweenTwoNodesCut/two_and_a_witness",
	"TestScenarios/lost-majority-returns.txt",
	"TestScenarios/removed-node-boots-alone.txt",

	// Fencing and the watchdog.
	"TestPowerCutWithFencing/two_nodes",
	"TestOwnerCutOffWithFencing/two_and_a_witness",
	"TestTwoNodesFenceEachOther",
	"TestFencingNeverWorks/two_nodes",
	"TestFailedStopIsFenced/two_and_a_witness",
	"TestWatchdogResetsANodeWithoutDaemon/two_and_a_witness",
	"TestWatchdogEndsAStopThatHangs/two_and_a_witness",
	"TestScenarios/broken-script-fences-no-node.txt",
	"TestScenarios/fencing-by-hand.txt",

	// The daemon and its store.
	"TestDaemonKilled/two_and_a_witness",
	"TestDaemonKilledAndRestarted/two_and_a_witness",
	"TestDaemonPausedAndResumed/two_and_a_witness",
	"TestGracefulStop/two_and_a_witness",
	"TestSecondDaemonRefuses",
	"TestFullDiskTakesOver/two_and_a_witness",
	"TestScenarios/broken-file-then-crash.txt",
	"TestScenarios/restored-store.txt",

	// Resources, health checks and constraints.
	"TestServiceKilled/two_nodes",
	"TestServiceKilledTooOften",
	"TestStopHangs/two_nodes",
	"TestAddressFollowsAService/two_nodes",
	"TestRealserverPowerCut",
	"TestScenarios/after-another-group.txt",
	"TestScenarios/agent-in-go.txt",
	"TestScenarios/hooks.txt",
	"TestScenarios/weights.txt",

	// Virtual IPs and routes.
	"TestAddressRemoved",
	"TestScenarios/address-loses-its-link.txt",
	"TestScenarios/address-of-a-foreign-host.txt",
	"TestScenarios/connections-end-with-the-address.txt",
	"TestScenarios/routes-move.txt",
	"TestScenarios/waiting-client-after-power-cut.txt",

	// Commands, and changes of the configuration and the members.
	"TestMoveBanStandbyOnline/two_and_a_witness",
	"TestApplyGroups/two_and_a_witness",
	"TestReload/two_nodes",
	"TestVoterAddedAndRemoved",
	"TestScenarios/cluster-stop.txt",
	"TestScenarios/configuration-history.txt",
	"TestScenarios/configure-set.txt",
	"TestScenarios/typo-keeps-the-service.txt",
	"TestScenarios/check-fails-before-the-address.txt",
	"TestScenarios/graceful-stop-with-a-waiting-client.txt",

	// Monitoring and diagnosis.
	"TestAFailureIsReportedOnce",
	"TestMetrics",
	"TestLoadBalancerIsAnsweredByTheOwner/two_and_a_witness",
	"TestEveryNodeIsDiagnosed",

	// Security.
	"TestForeignHostsAreKeptOut",
	"TestScenarios/error-hides-every-secret.txt",
	"TestScenarios/exec-log-symlink.txt",
	"TestScenarios/key-rotate.txt",
	"TestScenarios/look-without-root.txt",
	"TestScenarios/stolen-witness-calls.txt",

	// Adoption and migration.
	"TestLinesOfHaresources",
	"TestScenarios/adopt.txt",
	"TestScenarios/adopt-services.txt",
	"TestScenarios/heartbeat-ipfail.txt",
	"TestScenarios/keepalived-script.txt",
}

// slowUnlessListed declares the test a slow case, unless it or one of its parents is listed in quick.
func slowUnlessListed(t *testing.T) {
	t.Helper()
	for name := t.Name(); name != "."; name = path.Dir(name) {
		if slices.Contains(quick, name) {
			return
		}
	}
	machine.Slow(t)
}

// A renamed test would leave `make test` unnoticed.
func TestListedQuickTestsExist(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var source []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	for _, name := range quick {
		function, subtest, _ := strings.Cut(name, "/")
		isItsShape := func(shape topology) bool { return strings.ReplaceAll(shape.name, " ", "_") == path.Base(subtest) }
		switch {
		case !bytes.Contains(source, []byte("\nfunc "+function+"(")):
			t.Errorf("%s: there is no such test", name)
		case function == "TestScenarios":
			s, err := scenario.Load(filepath.Join("../../scenarios", subtest))
			if err != nil {
				t.Errorf("%s: %v", name, err)
			} else if !s.Supports("namespaces") {
				t.Errorf("%s is not for the namespaces lab", name)
			}
		case subtest != "" && !slices.ContainsFunc(everyShape, isItsShape):
			t.Errorf("%s: there is no such topology", name)
		}
	}
}

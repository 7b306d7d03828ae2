package simulation

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// combinations are the sets of groups that every stage must meet, each beside an ordinary group.
var combinations = []dataMix{{volumes: 2}, {databases: 2}, {volumes: 1, databases: 1}}

// stagePatterns has, for each stage, a pattern that matches the scripts in which it occurs.
var stagePatterns = map[string]string{
	"power cuts":            `\ncrash `,
	"partitions":            `\ncut `,
	"paused daemons":        `\npause `,
	"packet loss":           `\nduplicate `,
	"clock slew":            `\nslew `,
	"failing agents":        ` hang-start`,
	"failing fence devices": ` times-out`,
	"ping hosts":            `\nping `,
	"maintenance":           ` maintenance (files|sql)`,
	"reloads":               `\nreload `,
	"added nodes":           `\naddnode `,
	"removed nodes":         `\nremovenode `,
	"replaced nodes":        ` replace n`,
	"lost majorities":       `\ncrash \w+ \w+\nheal\n`,
	"absent nodes":          `\nsettlewithout `,
	"changed policies":      `\nalter `,
	"changed timing":        `\ntiming `,
	"real servers":          ` drain `,
	"directors":             ` ipvs::`,
	"needs":                 `\ngroup (files|sql).* needs=`,
	"weights":               `\ngroup (files|sql).* move_by_weight`,
	"anti-affinities":       ` apart=(files|sql)`,
	"prerequisites":         ` after=(files|sql)`,
	"missing dependencies":  ` unable\n`,
	"false status":          ` always-running\n`,
	"unusable status":       ` no-status\n`,
	"interfaces":            ` soft\n`,
	"full disks":            `\nfull `,
	"MTU":                   `\nmtu `,
	"replays":               `\nreplay `,
	"backups":               `\nrestore `,
	"adoptions":             `\nforeign \w+ (files|sql)`,
	"resource checks":       ` hung\n`,
	"lasting failed checks": ` web/apache check\n`,
	"a past":                `\ngroup past\d .*(drbddisk::data|primary::)`,
	"bursts":                `\noperator repair\n`,
	"leases":                `\ntiming keepalive=2s deadtime=15s\n`,
	"degradation":           `\nrun 45s\ncrash \w+\nwait 1m\n`,
	"edits":                 `\nfinishedit\n`,
	"hangs":                 `\nhangdisk `,
}

// combinationIn returns the data that a script sets up, and whether that is one of the combinations.
func combinationIn(s *Script) (mix dataMix, ok bool) {
	w := scratchWorld(s.Setup)
	mix = dataMix{volumes: len(w.volumes), databases: len(w.databases)}
	return mix, slices.Contains(combinations, mix) && len(w.file.Groups) > mix.volumes+mix.databases
}

// requireCombinations fails unless each combination occurs in one of the scripts that match.
func requireCombinations(t *testing.T, scripts map[dataMix][]string, what string, matches func(script string) bool) {
	t.Helper()
	for _, mix := range combinations {
		if !slices.ContainsFunc(scripts[mix], matches) {
			t.Errorf("no script with %+v and an ordinary group has %s", mix, what)
		}
	}
}

// drawCombinations draws count seeds, and returns the scripts of each combination.
func drawCombinations(first, step, count uint64) map[dataMix][]string {
	scripts := map[dataMix][]string{}
	for i := range count {
		seed := first + i*step
		if !slices.Contains(combinations, mixOf(seed)) {
			continue // this only saves time
		}
		s := Draw(seed)
		if mix, ok := combinationIn(s); ok {
			scripts[mix] = append(scripts[mix], s.String())
		}
	}
	return scripts
}

func TestDataMeetsEveryStage(t *testing.T) {
	scripts := drawCombinations(1, 1, 10_000)
	for stage, pattern := range stagePatterns {
		requireCombinations(t, scripts, stage, regexp.MustCompile(pattern).MatchString)
	}
	for _, command := range []string{"operator repair", "handback", "wait 1m\n", "finishedit", "hangdisk"} {
		requireCombinations(t, scripts, command+" under a forced move", func(script string) bool {
			_, rest, _ := strings.Cut(script, " force\n")
			rest, _, _ = strings.Cut(rest, " clear ")
			rest, _, _ = strings.Cut(rest, " move ")
			return strings.Contains(rest, command)
		})
	}
}

func TestDataMeetsEveryDirectedSequence(t *testing.T) {
	turn := uint64(directedSeedInterval * len(sequences))
	for seed := range turn {
		if !IsDirectedSeed(seed) || sequences[sequenceOf(seed)].clones {
			continue
		}
		scripts := drawCombinations(seed, turn, 100)
		if len(scripts) < len(combinations) {
			t.Errorf("sequence %d meets only %d combinations", sequenceOf(seed), len(scripts))
		}
	}
}

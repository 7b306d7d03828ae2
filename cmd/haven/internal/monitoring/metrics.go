package monitoring

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"haven/cmd/haven/internal/cli"
)

// MetricsCommand returns the command "haven metrics".
func MetricsCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "metrics",
		Short:   "Print this node's Prometheus metrics",
		Example: "  haven metrics | grep haven_group_state",
		Long:    metricsHelp,
		RunE: func(cmd *cobra.Command, _ []string) error {
			text, err := env.Dial().Metrics(cmd.Context())
			if err != nil {
				return err
			}
			env.PrintResult(parseSamples(text), "%s", text)
			return nil
		},
	}
}

// Sample is one line of the metrics.
type Sample struct {
	// Name is the name of the metric, as in Prometheus.
	Name string `json:"name"`
	// Labels has the value of each label, by the name of the label.
	Labels map[string]string `json:"labels"`
	// Value is the value of the sample.
	Value float64 `json:"value"`
}

// parseSamples reads Prometheus' text format. It leaves out NaN and infinite values, which JSON lacks.
func parseSamples(text string) []Sample {
	line := regexp.MustCompile(`(?m)^([\w:]+)(\{.*\})? (\S+)`)
	label := regexp.MustCompile(`(\w+)="((?:[^"\\]|\\.)*)"`)
	unescape := strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\n`, "\n")
	all := []Sample{}
	for _, m := range line.FindAllStringSubmatch(text, -1) {
		value, err := strconv.ParseFloat(m[3], 64)
		if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
			continue
		}
		s := Sample{Name: m[1], Labels: map[string]string{}, Value: value}
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			s.Labels[l[1]] = unescape.Replace(l[2])
		}
		all = append(all, s)
	}
	return all
}

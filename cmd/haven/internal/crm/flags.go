package crm

import (
	"regexp"
	"slices"
	"strings"
)

// sectionFlag matches the flags of crm_mon(8) and pcs status that choose what is shown. Haven's status always has the
// inactive resources, fail counts and bans. A lone -t is not matched, because -t is the timeout of haven status -s.
var sectionFlag = regexp.MustCompile(`^-([1AbcDfjLmnorRV]|[1AbcDfjLmnorRtV]{2,})$|` +
	`^--(one-shot|inactive|hide-inactive|failcounts|show-node-attributes|group-by-node|operations|timing-details|` +
	`show-detail|neg-locations|brief|groups|include=.*|exclude=.*)$`)

// statusFlags converts the flags of crm_mon and pcs status to those of haven status.
func statusFlags(args []string) (converted []string) {
	for _, arg := range args {
		switch {
		case arg == "--full":
			converted = append(converted, "--why")
		case !sectionFlag.MatchString(arg):
			converted = append(converted, arg)
		}
	}
	return converted
}

var (
	oneShotFlag  = regexp.MustCompile(`^(-[a-zA-Z]*1[a-zA-Z]*|--one-shot|-s|--simple-status)$`)
	intervalFlag = regexp.MustCompile(`^(-i|--interval=)\d+s?$`)
)

// monitorFlags converts the flags of crm_mon, which shows a live view unless it is told otherwise. Haven's view is
// redrawn at each change, so it needs no interval.
func monitorFlags(args []string) (converted []string) {
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case arg == "-i" || arg == "--interval":
			i++
		case arg != "-t" && !intervalFlag.MatchString(arg):
			converted = append(converted, arg)
		}
	}
	if !slices.ContainsFunc(converted, oneShotFlag.MatchString) {
		converted = append(converted, "--watch")
	}
	return converted
}

// verifyFlag matches the flags of crm_verify(8) and pcs cluster verify that have no effect on haven configure verify,
// which is always verbose, and takes the file as an operand.
var verifyFlag = regexp.MustCompile(`^(-[LV]*[LVx]|--live-check|--verbose|--full|--xml-file)$`)

// verifyFlags converts the flags of crm_verify.
func verifyFlags(args []string) (converted []string) {
	for _, arg := range args {
		if !verifyFlag.MatchString(arg) {
			converted = append(converted, strings.TrimPrefix(arg, "--xml-file="))
		}
	}
	return converted
}

// withoutPeriod drops the period that crm_report(8) requires. Haven's report has the whole history.
func withoutPeriod(args []string) (converted []string) {
	for i := 0; i < len(args); i++ {
		switch args[i] {
		case "-f", "--from", "-t", "--to":
			i++
		default:
			converted = append(converted, args[i])
		}
	}
	return converted
}

// monitorTiming converts the INTERVAL[:TIMEOUT] of crm configure monitor.
func monitorTiming(args []string) []string {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return args
	}
	timing := "interval=" + strings.Replace(args[0], ":", " timeout=", 1)
	return append(strings.Fields(timing), args[1:]...)
}

// orderIDs converts the resources of pcs constraint order remove to the ids of their orders.
func orderIDs(args []string) []string {
	for i := 0; i < len(args) && !strings.HasPrefix(args[i], "-"); i++ {
		args[i] = "order-" + args[i]
	}
	return args
}

var overrideID = regexp.MustCompile(`^cli-prefer-(.+)$|^cli-ban-(.+)-on-(.+)$`)

// overrideOperands converts the id of the constraint behind a move or ban to its resource and node.
func overrideOperands(args []string) []string {
	if len(args) == 0 || !overrideID.MatchString(args[0]) {
		return args
	}
	return append(strings.Fields(overrideID.ReplaceAllString(args[0], "$1 $2 $3")), args[1:]...)
}

// without returns a conversion that drops flags which Haven does not need.
func without(flags string) func([]string) []string {
	return func(args []string) []string {
		return slices.DeleteFunc(args, func(arg string) bool { return slices.Contains(strings.Fields(flags), arg) })
	}
}

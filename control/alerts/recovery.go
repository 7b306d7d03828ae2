package alerts

import (
	"haven/cluster/api"
	"haven/config"
)

// recovery identifies a notice that ends a fault. Some kinds report both the fault and, at a lower level, its end.
type recovery struct {
	kind  api.NoticeKind
	level api.NoticeLevel
}

// recoveries has the level of the fault that each of these notices ends.
var recoveries = map[recovery]config.AlertLevel{
	{api.NoticeCaughtUp, api.LevelWarn}:          config.AlertError,
	{api.NoticeDisk, api.LevelWarn}:              config.AlertError,
	{api.NoticeStalled, api.LevelWarn}:           config.AlertError,
	{api.NoticeUnblocked, api.LevelWarn}:         config.AlertError,
	{api.NoticeInSync, api.LevelWarn}:            config.AlertWarn,
	{api.NoticeMissingDependency, api.LevelInfo}: config.AlertWarn,
	{api.NoticePinned, api.LevelInfo}:            config.AlertWarn,
	{api.NoticeUnfit, api.LevelInfo}:             config.AlertWarn,
}

// resolve makes e the recovery from a problem of the given level.
func (e *Event) resolve(problem config.AlertLevel) {
	e.Resolved = true
	e.Level = problem
}

// faults has the highest level of each fault that has not ended. Every node tracks them, also those that another
// node has reported: after a coordinator change, the new one must address the recovery to the same recipients.
type faults map[string]config.AlertLevel

func groupFault(group string) string  { return "group\n" + group }
func fencingFault(node string) string { return "fencing\n" + node }

func (f faults) begin(name string, level config.AlertLevel) { f[name] = higher(f[name], level) }

// end makes e the recovery from the named fault, if there is one.
func (f faults) end(name string, e *Event) {
	if level, ok := f[name]; ok {
		delete(f, name)
		e.resolve(higher(level, e.Level))
	}
}

func higher(a, b config.AlertLevel) config.AlertLevel {
	if a.AtLeast(b) {
		return a
	}
	return b
}

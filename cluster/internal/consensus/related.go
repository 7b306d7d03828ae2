package consensus

// Related returns the groups that are related to a group, and that group; or nil if there are none.
func (m *Member) Related(name string) []string {
	if m.Log == nil {
		return nil
	}
	return m.Log.State.Related(name)
}

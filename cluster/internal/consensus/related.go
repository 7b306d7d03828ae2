package consensus

// Related returns the groups that are related to a group, and that group; or nil if there are none.
func (r *Member) Related(name string) []string {
	if r.Log == nil {
		return nil
	}
	return r.Log.State.Related(name)
}

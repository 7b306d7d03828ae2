package pacemaker

// sharedDataAttribute is the meta attribute of a database or mail server that sets its group's key of the same name.
// Pacemaker ignores the attribute.
const sharedDataAttribute = "shared_data"

// convertSharedData sets shared_data in the groups for which the administrator has asked for it.
func (c *converter) convertSharedData() {
	for _, l := range c.groups {
		for _, p := range l.members {
			if p.meta.flag(false, sharedDataAttribute) {
				l.SharedData = true
			}
		}
	}
}

package simulation

// I24: a group starts only where its strict checks have passed.

// checkStrictStart checks a start against the results that its daemon has.
func (r *rules) checkStrictStart(o *operation) {
	def, _ := o.n.activeConfig().Group(o.op.Group)
	for _, need := range def.Needs {
		check, _ := o.n.activeConfig().ServiceCheck(need.Check)
		if !need.Strict || !check.AppliesTo(o.n.name) {
			continue
		}
		if !o.n.daemon.checkResults[need.Check] {
			r.w.violate("I24", "%s starts %s/%s, but check %s has not passed there",
				o.n.name, def.Name, o.op.Resource.Name, need.Check)
		}
	}
}

package api

// Warn ends the text with a caveat.
func (r *OrderResult) Warn(caveat string) { r.Text, r.Caveat = r.Text+caveat, r.Caveat+caveat }

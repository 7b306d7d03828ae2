package api

// Warn appends a warning to Text and Caveat.
func (r *OrderResult) Warn(caveat string) {
	r.Text += caveat
	r.Caveat += caveat
}

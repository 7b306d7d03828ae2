package api

// Hardware distinguishes machines with the same disk contents, such as clones. An empty field is unknown.
type Hardware struct {
	UUID    string `json:"u,omitempty"` // of the mainboard or the virtual machine
	Address string `json:"a,omitempty"` // MAC address on the first link
}

// Differs reports whether the two are known to be different machines.
func (h Hardware) Differs(o Hardware) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	return differ(h.UUID, o.UUID) || differ(h.Address, o.Address)
}

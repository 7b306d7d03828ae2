package ipvs

// DrawService is for the tests of Table, which use the kernel in memory.
var DrawService = drawService

// SetGround replaces what the table sees of interfaces.
func (t *Table) SetGround(f func(name string) string) { t.interfaceState = f }

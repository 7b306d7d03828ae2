package ipvs

// DrawService is for the tests of Table, which use the kernel in memory.
var DrawService = drawService

// SetInterfaceState replaces what the table sees of interfaces.
func (t *Table) SetInterfaceState(f func(name string) string) { t.interfaceState = f }

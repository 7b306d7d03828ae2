package config

// Advice is how Haven treats a directive of another program's file.
type Advice string

// The values appear in the directive tables of the documentation.
const (
	Supported Advice = "supported"
	Mapped    Advice = "mapped"                 // translated to something similar, with a warning
	Ignored   Advice = "ignored with a warning" // accepted, without effect here
	Refused   Advice = "refused"
)

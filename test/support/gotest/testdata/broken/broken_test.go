package broken

var _ = noSuchName

module example.com/nftables

go 1.26.0

require haven v0.0.0

require (
	github.com/BurntSushi/toml v1.6.0 // indirect
	github.com/rogpeppe/go-internal v1.16.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
)

replace haven => ../..

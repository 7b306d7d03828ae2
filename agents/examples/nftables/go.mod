module example.com/nftables

go 1.27.0

require haven v0.0.0

require (
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)

replace haven => ../../..

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// The group "files" has only a virtual IP, and its web server runs on both nodes.
const (
	filesGroup = `
[groups.files]
line = "n2 10.77.1.103/24"
drain_timeout = "60s"            # open connections survive a planned move
`
	filesURL = "http://10.77.1.103:8080/"

	chunks, chunkSize = 40, 64 << 10
	chunkInterval     = 100 * time.Millisecond
)

// serveFile sends a file slowly.
func serveFile(w http.ResponseWriter, _ *http.Request) {
	for range chunks {
		if _, err := w.Write(make([]byte, chunkSize)); err != nil {
			return
		}
		time.Sleep(chunkInterval)
	}
}

// download moves a virtual IP while the client downloads a file from it.
func (c namespaceCluster) download(d *demo) error {
	d.printTitle("The client downloads a file from n2, while the operator runs:  haven resource move files n1")
	for _, node := range []string{"n1", "n2"} {
		var listener net.Listener
		err := c.Lab.Node(node).Do(func() (err error) {
			listener, err = net.Listen("tcp4", ":8080")
			return err
		})
		if err != nil {
			return err
		}
		server := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(serveFile)}
		defer server.Close()
		go func() { _ = server.Serve(listener) }() // the download reports a failure
	}

	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, filesURL, nil)
	if err != nil {
		return err
	}
	began := time.Now()
	response, err := (&http.Transport{DisableKeepAlives: true, DialContext: c.dial}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if err := d.runCommand("resource", "move", "files", "n1"); err != nil {
		return err
	}
	moved := time.Since(began)

	size, err := io.Copy(io.Discard, response.Body)
	if err != nil {
		fmt.Printf("   The download was cut off, so this kernel cannot forward connections (it takes Linux 5.13): %v\n", err)
		return nil
	}
	fmt.Printf("   n1 had the address after %s, and forwarded the client's packets to n2.\n", round(moved))
	fmt.Printf("   The download was complete after %s, with all %d bytes.\n", round(time.Since(began)), size)
	return nil
}

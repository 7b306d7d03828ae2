package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"haven/internal/phrase"
	"haven/test/lab"
	"haven/test/lab/testcluster"
)

// webService is the argument that makes the program the demo's web service.
const webService = "web"

// webResources returns the sections of haven.toml that run this program, at the
// path self, as the web services of both groups.
func webResources(self string, services map[string]string) string {
	const section = "\n[resources.%s]\nagent = \"exec\"\nparams = { command = %q }\n"
	command := phrase.Shell("exec", self, webService) + " "
	return fmt.Sprintf(section, "www1", command+services["web1"]) +
		fmt.Sprintf(section, "www2", command+services["web2"])
}

// serve answers every request with the name of the node, until killed.
func serve(address string) error {
	node, err := testcluster.NodeOfDaemon(os.Getppid())
	if err != nil {
		return err
	}
	server := &http.Server{
		Addr:              address,
		ReadHeaderTimeout: time.Second,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "Hello from %s", node)
		}),
	}
	return server.ListenAndServe()
}

// client fetches a page every 10 ms and remembers when it got one.
type client struct {
	http     *http.Client
	url      string
	stopped  chan struct{}
	requests sync.WaitGroup

	mu    sync.Mutex
	pages []page
}

type page struct {
	at   time.Time
	text string
}

func startClient(from cluster, url string) *client {
	c := &client{url: url, stopped: make(chan struct{})}
	c.http = &http.Client{
		Timeout:   200 * time.Millisecond,
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: from.dial},
	}
	c.requests.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-c.stopped:
				return
			case <-tick.C:
				c.requests.Go(c.fetch) // the next one does not wait for this one
			}
		}
	})
	return c
}

func (c *client) fetch() {
	response, err := c.http.Get(c.url)
	if err != nil {
		return
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, 1000))
	if err != nil || response.StatusCode != http.StatusOK {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pages = append(c.pages, page{time.Now(), string(text)})
}

func (c *client) stop() {
	close(c.stopped)
	c.requests.Wait()
}

// anyNode makes awaitPage accept every page.
const anyNode = ""

// awaitPage waits for the first page from a node that was received after the given time.
func (c *client) awaitPage(node string, after time.Time) (text string, err error) {
	err = lab.Eventually(stepTimeout, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, p := range c.pages {
			if p.at.After(after) && strings.HasSuffix(p.text, node) {
				text = p.text
				return nil
			}
		}
		return fmt.Errorf("%s: no page from %s", c.url, node)
	})
	return text, err
}

// outage returns the longest gap between two pages that ended after the given
// time.
func (c *client) outage(after time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	var longest time.Duration
	for i := 1; i < len(c.pages); i++ {
		if c.pages[i].at.After(after) {
			longest = max(longest, c.pages[i].at.Sub(c.pages[i-1].at))
		}
	}
	return longest
}

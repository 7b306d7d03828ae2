package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"haven/internal/process"
	"haven/test/chaos/campaign"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

const (
	address    = "10.77.1.100"
	hasAddress = "ip -o address | grep -qF ' " + address + "/'"
	clientHost = "c1"

	timeout = 3 * time.Minute // of every command and wait
	// quietTime lies between two actions, so that each finds the clients at work. It is shorter than a download.
	quietTime = time.Second
)

// installProxies sets up Debian's nginx and HAProxy. Both end TLS, and pass everything to the backend on the client's host.
const installProxies = `lab systemd
nodes n1 n2
witness w1
client c1
packages nginx-light haproxy openssl keepalived pacemaker pacemaker-cli-utils corosync resource-agents
run n1:
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench \
        -addext subjectAltName=IP:` + address + ` -keyout /root/key.pem -out ` + certificateFile + `
    cat ` + certificateFile + ` /root/key.pem >/etc/ssl/private/site.pem
copy n2 /etc/ssl/private/site.pem n1:/etc/ssl/private/site.pem
file nodes /etc/nginx/sites-available/default
    server {
        listen ` + nginxPort + ` ssl;
        ssl_certificate /etc/ssl/private/site.pem;
        ssl_certificate_key /etc/ssl/private/site.pem;
        access_log off;
        location / {
            proxy_pass http://10.77.1.14:` + backendPort + `;
            proxy_http_version 1.1;
            proxy_buffering off;
            proxy_set_header Upgrade $http_upgrade;
            proxy_set_header Connection $http_connection;
        }
    }
file nodes /etc/haproxy/haproxy.cfg
    listen site
        mode http
        bind :` + haproxyPort + ` ssl crt /etc/ssl/private/site.pem
        timeout connect 5s
        timeout client 50s
        timeout server 50s
        server backend 10.77.1.14:` + backendPort + `
`

const (
	certificateFile = "/root/certificate.pem"
	nginxPort       = "443"
	haproxyPort     = "8443"
	backendPort     = "8000"
)

// site is a lab with a manager.
type site struct {
	manager
	lab            *nspawn.Lab
	log            *campaign.Log
	backend        *http.Server
	client         *client
	owner, standby string
}

func openSite(ctx context.Context, m manager) (*site, error) {
	programs, err := scenario.ReadPrograms("bin/havend", "bin/haven", "etc/systemd/havend.service")
	if err != nil {
		return nil, err
	}
	setUp, err := scenario.Parse("the set-up of "+m.name, installProxies+m.setUp)
	if err != nil {
		return nil, err
	}
	s := &site{manager: m, log: campaign.NewLog(m.name, false)}
	if s.lab, err = nspawn.Open(ctx, setUp.Topology); err != nil {
		return nil, err
	}
	if err := s.start(ctx, setUp, programs); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func (s *site) start(ctx context.Context, setUp *scenario.Scenario, programs scenario.Programs) (err error) {
	if s.backend, err = startBackend(ctx, s.lab.Container(clientHost)); err != nil {
		return err
	}
	var out bytes.Buffer
	player := &scenario.Player{Programs: programs, Out: &out}
	if err := player.Play(ctx, setUp, s.lab); err != nil {
		return fmt.Errorf("%w\n%s", err, &out)
	}
	certificate, err := s.run(ctx, "n1", "cat "+certificateFile)
	if err != nil {
		return err
	}
	if s.client, err = newClient(s.lab.Container(clientHost), certificate); err != nil {
		return err
	}
	return s.settle(ctx)
}

func (s *site) close() error {
	if s.backend != nil {
		s.backend.Close()
	}
	return s.lab.Close()
}

// printJournals prints what explains a failure.
func (s *site) printJournals(ctx context.Context) {
	const script = "journalctl --no-pager --output short-precise --lines 150 --unit havend --unit nginx --unit haproxy"
	for _, node := range []string{"n1", "n2"} {
		out, err := s.run(ctx, node, script)
		if err != nil {
			out = err.Error()
		}
		fmt.Printf("===== %s\n%s\n", node, out)
	}
}

func (s *site) run(ctx context.Context, host, script string) (string, error) {
	out, err := campaign.Output(ctx, s.lab.Container(host), timeout, script)
	if err != nil {
		return "", fmt.Errorf("on %s: %s: %w", host, script, err)
	}
	return out, nil
}

func (s *site) await(ctx context.Context, host, script string) error {
	return campaign.Await(ctx, s.log, timeout, func() error {
		_, err := s.run(ctx, host, script)
		return err
	})
}

// settle waits until both nodes are ready, and finds the owner.
func (s *site) settle(ctx context.Context) error {
	for _, node := range []string{"n1", "n2"} {
		if err := s.await(ctx, node, "systemctl is-active nginx && systemctl is-active haproxy && "+s.ready); err != nil {
			return err
		}
	}
	s.owner, s.standby = "n1", "n2"
	return campaign.Await(ctx, s.log, timeout, func() error {
		s.owner, s.standby = s.standby, s.owner
		_, err := s.run(ctx, s.owner, hasAddress)
		return err
	})
}

// repeat plays an action that moves the address, and returns what the clients have lost.
func (s *site) repeat(ctx context.Context, name string, count int, action func(context.Context) error) (losses, error) {
	w := s.client.startWork(ctx)
	defer w.stop()
	for i := range count {
		if err := process.Pause(ctx, quietTime); err != nil {
			return losses{}, err
		}
		w.noteAction()
		if err := action(ctx); err != nil {
			return losses{}, err
		}
		if err := s.settle(ctx); err != nil {
			return losses{}, err
		}
		s.log.Announcef("%d of %d %s: %d requests are lost", i+1, count, name, w.result().lostRequests)
	}
	w.stop()
	return w.result(), ctx.Err()
}

func (s *site) move(ctx context.Context) error {
	if _, err := s.run(ctx, s.owner, "other="+s.standby+"; "+s.manager.move); err != nil {
		return err
	}
	return s.await(ctx, s.standby, hasAddress)
}

// reboot uses the same plain command under all managers.
func (s *site) reboot(ctx context.Context) error {
	if _, err := s.run(ctx, s.owner, "touch /run/old-boot; systemd-run --no-block systemctl reboot"); err != nil {
		return err
	}
	return s.await(ctx, s.owner, "test ! -e /run/old-boot")
}

// printThroughput measures one download at full speed, before and after a move.
func (s *site) printThroughput(ctx context.Context) error {
	body, err := s.client.get(ctx, nginxPort, "/endless")
	if err != nil {
		return err
	}
	defer body.Close()
	direct, err := measureThroughput(body)
	if err != nil {
		return err
	}
	if err := s.move(ctx); err != nil {
		return err
	}
	forwarded, err := measureThroughput(body)
	if err != nil {
		return fmt.Errorf("the download after the move: %w", err)
	}
	s.log.Announcef("a download gets %.0f MB/s before a move, and %.0f MB/s while it is forwarded", direct, forwarded)
	return nil
}

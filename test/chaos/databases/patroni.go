package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"haven/test/chaos/campaign"
)

// patroniFile has Patroni's shortest sound settings; docs/reference/performance.md says why. The server
// keeps the files that dba has written. Patroni overrides wal_keep_size unless it is repeated here.
const patroniFile = `scope: db
name: %[1]s
restapi: {listen: "%[2]s:8008", connect_address: "%[2]s:8008"}
etcd3: {hosts: "n1:2379,n2:2379,w1:2379"}
watchdog: {mode: "off"}
bootstrap:
  dcs:
    loop_wait: 1
    retry_timeout: 3
    ttl: 7
    primary_start_timeout: 0
    synchronous_mode: true
    postgresql:
      use_pg_rewind: true
      parameters: {wal_keep_size: 1GB}
postgresql:
  listen: "*:5432"
  connect_address: "%[2]s:5432"
  data_dir: /var/lib/postgresql/15/main
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: /var/lib/postgresql/pgpass
  config_dir: /etc/postgresql/15/main
  use_unix_socket: true
  basebackup: [{checkpoint: fast}, {waldir: /srv/log/pg_wal}]
  authentication: {superuser: {username: postgres, password: postgres}, replication: {username: replicator, password: replicator}}
  parameters: {unix_socket_directories: /run/postgresql, logging_collector: "on", log_directory: /var/log/postgresql, log_filename: patroni.log}
`

// Patroni replicates as replicator, and rewinds as postgres.
const (
	patroniAccess = `printf 'hostssl replication replicator samenet scram-sha-256\nhostssl all postgres samenet scram-sha-256\n' ` +
		`>>/etc/postgresql/15/main/pg_hba.conf`
	patroniAccounts = psql + `-c "set synchronous_commit = local" -c "alter user postgres password 'postgres'" ` +
		`-c "create user replicator replication password 'replicator'"`
)

const etcdFile = `ETCD_LISTEN_PEER_URLS=http://%[1]s:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://%[1]s:2380
ETCD_LISTEN_CLIENT_URLS=http://%[1]s:2379
ETCD_ADVERTISE_CLIENT_URLS=http://%[1]s:2379
ETCD_INITIAL_CLUSTER=n1=http://10.77.1.11:2380,n2=http://10.77.1.12:2380,w1=http://10.77.1.13:2380
`

// patroni manages PostgreSQL on two nodes. They and the witness run etcd. There is no virtual IP.
type patroni struct{ *site }

func openPatroni(ctx context.Context, o options, log *campaign.Log) (*site, error) {
	s, err := openSite(ctx, o, log, topology(2, "etcd-server", "patroni", "pgbackrest", "postgresql", "python3-etcd"), &postgresql)
	if err != nil {
		return nil, err
	}
	delete(s.client.addresses, virtualIP)
	p := patroni{s}
	s.manager = p
	if err := p.install(ctx); err != nil {
		err = o.Report(ctx, log, s.Logs, err)
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (p patroni) install(ctx context.Context) error {
	for _, name := range p.Members() {
		host := p.Container(name)
		address := p.client.addresses[name]
		err := errors.Join(
			host.Put(ctx, "/etc/default/etcd", fmt.Appendf(nil, etcdFile, address), 0o644),
			host.Put(ctx, "/etc/patroni/config.yml", fmt.Appendf(nil, patroniFile, name, address), 0o644),
			p.run(ctx, name, "systemctl enable etcd && systemctl start --no-block etcd"))
		if err != nil {
			return err
		}
	}
	if err := p.runOnAll(ctx, p.Nodes, patroniAccess+" && systemctl start etcd"); err != nil {
		return err
	}

	// Patroni adopts the first node's data, and copies it to the second.
	const start = "systemctl enable --now patroni"
	if err := p.run(ctx, p.Nodes[0], start); err != nil {
		return err
	}
	if err := p.await(ctx, func() error { return p.run(ctx, p.Nodes[0], patroniAccounts) }); err != nil {
		return err
	}
	return p.run(ctx, p.Nodes[1], "dba wipe_all && "+start)
}

// call uses a node's REST API.
func (p patroni) call(ctx context.Context, node, method, path, body string) (*http.Response, error) {
	api := http.Client{Timeout: waitTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return p.client.host.Dial(ctx, net.Dialer{Timeout: shortTimeout}, address)
		},
	}}
	url := fmt.Sprintf("http://%s:8008%s", p.client.addresses[node], path)
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	answer, err := api.Do(request)
	if err == nil && answer.StatusCode != http.StatusOK {
		answer.Body.Close()
		err = fmt.Errorf("%s answers %s with %s", node, path, answer.Status)
	}
	return answer, err
}

// healthyPrimary requires a leader, and a synchronous standby on the same timeline.
func (p patroni) healthyPrimary(ctx context.Context) (primary, error) {
	answer, err := p.call(ctx, p.Nodes[0], http.MethodGet, "/cluster", "")
	if err != nil {
		return primary{}, err
	}
	defer answer.Body.Close()
	var view struct {
		Members []struct {
			Name, Role, State string
			Timeline          uint64
		}
	}
	if err := json.NewDecoder(answer.Body).Decode(&view); err != nil {
		return primary{}, err
	}

	running := map[string]primary{}
	for _, m := range view.Members {
		if m.State == "running" {
			running[m.Role] = primary{m.Name, m.Timeline}
		}
	}
	leader := running["leader"]
	if leader.term == 0 || running["sync_standby"].term != leader.term {
		return leader, fmt.Errorf("the members are %v", view.Members)
	}
	return leader, nil
}

func (patroni) applyFixes(context.Context) {}

func (patroni) removeOldData(context.Context) error { return nil }

func (p patroni) move(ctx context.Context, from, to string) error {
	p.log.Printf("switchover to %s", to)
	body := fmt.Sprintf(`{"leader": %q, "candidate": %q}`, from, to)
	answer, err := p.call(ctx, from, http.MethodPost, "/switchover", body)
	if err != nil {
		return err
	}
	return answer.Body.Close()
}

func (patroni) statusScript() string { return "patronictl -c /etc/patroni/config.yml list" }

package main

import (
	"context"
	"fmt"
	"net"
	"time"
)

// service is something that the client uses, both in the cluster and on the single server.
type service struct {
	name string
	// unit answers the client. It is a word for a shell on the host.
	unit string
	// helper is a later unit of the same group, or "".
	helper string
	// virtualIP is empty if the group has only one node. Each node has such a group, and the client uses the owner's.
	virtualIP string
	port      string
}

// The names are those of the groups in setup.txt.
var (
	web     = service{name: "web", unit: "nginx", virtualIP: "10.77.1.100", port: "80"}
	shop    = service{name: "shop", unit: "shop", helper: "helper@shop", virtualIP: "10.77.1.101", port: "8081"}
	uploads = service{name: "uploads", unit: "uploads", helper: "helper@uploads", virtualIP: "10.77.1.102", port: "8083"}
	indexer = service{name: "indexer", unit: "indexer@$(uname -n)", port: "8082"}

	services = []service{web, shop, uploads, indexer}
)

func (svc service) units() []string {
	if svc.helper == "" {
		return []string{svc.unit}
	}
	return []string{svc.unit, svc.helper}
}

// addressOn returns the address of a service on one host.
func (s *site) addressOn(host string, svc service) string {
	address, _ := s.Address(host, 1)
	return net.JoinHostPort(address.String(), svc.port)
}

// addressInCluster returns the address at which clients find a service of the cluster.
func (s *site) addressInCluster(owner string, svc service) string {
	if svc.virtualIP == "" {
		return s.addressOn(owner, svc)
	}
	return net.JoinHostPort(svc.virtualIP, svc.port)
}

// startSingleServer starts its services, and returns how long each unit has taken to answer.
func (s *site) startSingleServer(ctx context.Context) (map[string]time.Duration, error) {
	took := map[string]time.Duration{}
	for _, svc := range services {
		begin := time.Now()
		if err := s.run(ctx, singleServer, "systemctl start "+svc.unit); err != nil {
			return nil, err
		}
		err := s.await(ctx, func() error {
			_, err := fetch(ctx, s.Container(clientHost), s.addressOn(singleServer, svc))
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("start %s on the single server: %w", svc.name, err)
		}
		took[svc.unit] = time.Since(begin)
	}
	return took, nil
}

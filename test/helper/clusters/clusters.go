// Package clusters provides the inventories that tests share.
package clusters

import (
	"bytes"
	_ "embed"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
)

var (
	//go:embed prod.yaml
	prod []byte
	//go:embed containers.yaml
	containers []byte
)

// Prod returns a new inventory with two balancers, three masters and a worker. Its backups and renewals
// are off, which spares the tests of other subjects their steps.
func Prod() *inventory.Cluster { return parse("prod.yaml", prod) }

// Containers returns an inventory with the raw kubeadm fields that container hosts need.
func Containers() *inventory.Cluster { return parse("containers.yaml", containers) }

func parse(name string, text []byte) *inventory.Cluster {
	c, _, err := inventory.Parse(name, text)
	if err != nil {
		panic(fmt.Sprintf("test/helper/clusters: %v", err)) // it is embedded
	}
	return c
}

// WithBackup returns a copy of c whose section spec.backup has these fields, such as "keep: 3". Without any, it has the defaults.
func WithBackup(c *inventory.Cluster, fields string) *inventory.Cluster {
	text := bytes.Replace(prod, []byte("schedule: off"), []byte(fields), 1)
	with := *c
	with.Spec.Backup = parse("prod.yaml", text).Spec.Backup
	return &with
}

// WithCertificates is WithBackup for the section spec.certificates.
func WithCertificates(c *inventory.Cluster, fields string) *inventory.Cluster {
	text := bytes.Replace(prod, []byte("autoRenew: false"), []byte(fields), 1)
	with := *c
	with.Spec.Certificates = parse("prod.yaml", text).Spec.Certificates
	return &with
}

// OnMasters moves the balancer onto the masters and drops the balancer hosts. It modifies c.
func OnMasters(c *inventory.Cluster) {
	c.Spec.LoadBalancer.Mode, c.Spec.Endpoint.Port = inventory.BalancerMasters, inventory.DefaultMastersPort
	c.Spec.Hosts = append(c.ControlPlanes(), c.Workers()...)
}

// Host returns the named host, or panics.
func Host(c *inventory.Cluster, name string) inventory.Host {
	h, ok := c.HostByName(name)
	if !ok {
		panic("test/helper/clusters: no host " + name)
	}
	return h
}

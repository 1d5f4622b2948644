package judge

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// spaceForRepairs warns of a master that a restore would refuse.
func (c *evaluation) spaceForRepairs(h facts.Host) {
	member, _ := c.st.Member(h.Name)
	at := slices.IndexFunc(h.Disks, func(d facts.Disk) bool { return d.Path == kubehost.EtcdDir })
	needed := diskspace.ForRepairs(member.DBSize)
	if member.DBSize == 0 || at < 0 || h.Disks[at].FreeBytes >= needed {
		return
	}
	var moved int64
	for _, m := range h.MovedAside {
		moved += m.Bytes
	}
	remedy := "free space there"
	if moved > 0 {
		remedy += fmt.Sprintf("; %s on that host is data that was moved aside", units.Bytes(moved))
	}
	c.warn("%s: %s has %s free, and the repairs of its database of %s need %s: %s",
		h.Name, kubehost.EtcdDir, units.Bytes(h.Disks[at].FreeBytes), units.Bytes(member.DBSize), units.Bytes(needed), remedy)
}

// defragmentation warns of a master that cannot be relied on to defragment in its window.
func (c *evaluation) defragmentation(h facts.Host) {
	if h.Defragmentation == nil {
		return
	}
	if h.Defragmentation.Err == schedule.Interrupted && h.Held != nil { // that record is written in advance
		return
	}
	if trouble := timerTrouble(h, h.Defragmentation, c.st.Lifetime, c.st.At); trouble != "" {
		c.warn("%s: automatic defragmentation of etcd: %s", h.Name, trouble)
	}
}

// etcdVersions warns of members that run a version which is known to lose data.
func (c *evaluation) etcdVersions() {
	running := map[string]string{}
	for _, m := range c.st.Quorum.Members {
		running[cmp.Or(m.Host, m.Name)] = m.Version
	}
	c.Warnings = append(c.Warnings, c.st.EtcdSource.Warnings(running)...)
}

package scenario

import (
	"time"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// Destroy powers hosts off permanently and waits for etcd to elect a leader.
func Destroy(w *sim.World, names []string) {
	for _, name := range names {
		w.Destroy(name)
	}
	for range 2 { // the first query starts the election
		w.Leader()
		time.Sleep(10 * time.Second)
	}
}

// LoseMasters makes masters unreachable and keeps their etcd down. The cluster may lose quorum.
func LoseMasters(w *sim.World, names ...string) {
	w.MayLoseQuorum = true
	for _, name := range names {
		w.Host(name).Down, w.Host(name).EtcdDown = true, true
	}
}

// MoveLeases moves the controller-manager and scheduler leases from one master to another.
func MoveLeases(w *sim.World, lost, by string) {
	for _, component := range []string{"kube-controller-manager", "kube-scheduler"} {
		lease := w.API.Get("leases", "kube-system", component)
		if spec, _ := lease["spec"].(kubeapi.Object); spec["holderIdentity"] == lost+"_x" {
			w.API.Set("leases", "kube-system", component, kubeapi.Object{"spec": kubeapi.Object{"holderIdentity": by + "_x", "renewTime": spec["renewTime"]}})
		}
	}
}

// ExpireCertificates expires the certificates of all three masters.
func ExpireCertificates(w *sim.World) {
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		w.Host(name).Expire(time.Now().Add(-time.Minute))
	}
}

// MiB is one mebibyte, in bytes.
const MiB = 1 << 20

// FillEtcd fills etcd beyond its quota, with NOSPACE alarms on cp-1 and cp-3.
func FillEtcd(w *sim.World) { w.Bloat(33*MiB, 33*MiB, 5*MiB, 32*MiB, "cp-1", "cp-3") }

package gatekeeper

import (
	"strings"

	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// What to say if the API rejects the masters' admin.conf. No verb restores the binding by itself, because
// deleting it is how kubeadm revokes an admin.conf that has leaked.
const (
	LockedOutText = "the API server forbids ha-install everything, as when the ClusterRoleBinding kubeadm:cluster-admins was deleted"
	LockedOutNote = "This gives every copy of admin.conf its rights back. If one has leaked, rotate the CAs at once afterwards."
	// LockedOutCommand is for root on a master. It uses a certificate that lives for five minutes.
	LockedOutCommand = `(umask 077; f=/run/ha-install-rescue.conf; trap 'rm -f $f' EXIT; kubeadm kubeconfig user --client-name rescue --org system:masters --validity-period 5m` +
		` --config "$(ls ` + kubehost.InitConfig + " " + layout.SettingsFile + ` 2>/dev/null | tail -1)" >$f &&` +
		` kubectl create clusterrolebinding kubeadm:cluster-admins --clusterrole cluster-admin --group kubeadm:cluster-admins --dry-run=client -o yaml --kubeconfig $f |` +
		` kubectl auth reconcile -f - --kubeconfig $f)`
)

// LockedOut reports whether an error is the authorizer's refusal of admin.conf.
func LockedOut(err error) bool {
	return err != nil && strings.Contains(err.Error(), `is forbidden: User "kubernetes-admin" cannot`)
}

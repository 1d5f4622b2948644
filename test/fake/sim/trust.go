package sim

import (
	"crypto/x509"
	"fmt"
	"slices"

	certutil "k8s.io/client-go/util/cert"
)

// etcd reads its certificate at each handshake, but its CA only when it starts.

// accepts reports whether the host's running etcd accepts another's peer certificate. Files that do not
// parse pass: other parts of the simulator judge those.
func (h *Host) accepts(peer *Host) bool {
	chain := peer.Files[pkiDir+"/etcd/peer.crt"]
	pair := [2]*byte{h.etcdTrusts.contentKey(), chain.contentKey()}
	is, known := h.w.trusted[pair]
	if !known { // cached, because this runs after every change
		roots, _ := certutil.ParseCertsPEM(h.etcdTrusts.Content)
		shown, _ := certutil.ParseCertsPEM(chain.Content)
		is = len(roots) == 0 || len(shown) == 0 || slices.ContainsFunc(roots, func(root *x509.Certificate) bool {
			return slices.ContainsFunc(shown, func(c *x509.Certificate) bool { return c.CheckSignatureFrom(root) == nil })
		})
		h.w.trusted[pair] = is
	}
	return is
}

// largestGroup returns the most hosts whose members accept one of them, and are accepted by it.
func largestGroup(running []*Host) (largest []*Host) {
	for _, h := range running {
		group := slices.DeleteFunc(slices.Clone(running), func(o *Host) bool { return o != h && (!h.accepts(o) || !o.accepts(h)) })
		if len(group) > len(largest) {
			largest = group
		}
		if len(largest) == len(running) {
			break
		}
	}
	return largest
}

// findsPeer reports whether a new member can fetch the cluster from a running one.
func (h *Host) findsPeer() bool {
	others := slices.DeleteFunc(h.w.sorted(), func(o *Host) bool { return o == h || o.running() == nil })
	return len(others) == 0 || slices.ContainsFunc(others, func(o *Host) bool { return o.accepts(h) && h.accepts(o) })
}

// LastTerm answers recovery/last_term.pl.
func (h *Host) LastTerm([]string) ([]byte, error) {
	if h.Deposed {
		return fmt.Appendln(nil, h.w.etcd.term), nil
	}
	return fmt.Appendln(nil, h.w.etcd.term+1), nil
}

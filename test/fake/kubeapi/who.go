package kubeapi

import "net/http"

// whoAmI returns the identity in the client's certificate. It stores nothing.
func whoAmI(w http.ResponseWriter, r *http.Request) {
	reply(w, http.StatusCreated, Object{"kind": "SelfSubjectReview", "apiVersion": "authentication.k8s.io/v1", "metadata": Object{}, "status": Object{"userInfo": userOf(r)}})
}

func userOf(r *http.Request) Object {
	user := Object{"username": "system:anonymous", "groups": []string{"system:unauthenticated"}}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		subject := r.TLS.PeerCertificates[0].Subject
		user = Object{"username": subject.CommonName, "groups": append(subject.Organization, "system:authenticated")}
	}
	return user
}

// forbids answers for the authorizer while LockedOut is set, as without the binding kubeadm:cluster-admins.
func (s *Server) forbids(w http.ResponseWriter) bool {
	if s.LockedOut {
		status(w, http.StatusForbidden, "Forbidden", `the resource is forbidden: User "kubernetes-admin" cannot use it`)
	}
	return s.LockedOut
}

package facts

import (
	"slices"

	"github.com/ha-install/ha-install/provision/check/comeback"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/kube/reach"
)

// Paths is what each API server has met on the paths that it takes for its clients.
type Paths struct {
	Servers map[string]Server // by master, of those that answered
	Failed  []FailedCall
	Stalls  []Stall
	Err     error // why one of them could not be taken
}

// Server is what one API server can read.
type Server struct {
	Unreadable []reach.Unreadable // now
	Locked     comeback.Locked    // at its next start; looked for only if there is a reason
	Opens      bool               // that search has ended, and found none
	TokenKeys  string             // see reach.TokenKeys
}

// FailsOnSecrets reports whether the running API server cannot read a Secret.
func (s Server) FailsOnSecrets() bool {
	return slices.ContainsFunc(s.Unreadable, func(u reach.Unreadable) bool { return u.Resource == "secrets" })
}

// Callee is a kind of server that an API server calls.
type Callee string

// The callees. Each is followed by a name, except the last two.
const (
	AdmissionWebhook      Callee = "the webhook"
	ConversionWebhook     Callee = "the conversion webhook of"
	AggregatedAPI         Callee = "the aggregated API"
	KubeletAPI            Callee = "the kubelet of"
	AuthenticationWebhook Callee = "the authentication webhook"
	AuthorizationWebhook  Callee = "the authorization webhook"
)

// FailedCall is a server that some API servers do not reach.
type FailedCall struct {
	Callee Callee
	Name   string
	From   []string // the masters
	reach.Failure
	Webhook admission.Webhook // of an AdmissionWebhook
	// Suspect means that a write hangs, and that this is only one of the webhooks that it passes.
	Suspect bool
}

// Stall is a controller that leads, and does not work.
type Stall struct {
	Component, Master string
	Work              string // such as "the pod shop/web"
}

package rotate

import (
	"context"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
)

// advise tells the operator what only they can do. A plan says nothing.
func (r *rotation) advise(lines func(context.Context, *rotation) ([]string, error)) phase.Phase {
	return phase.Phase{Name: "advice", Gate: []phase.Check{{Name: "what is left to do", Run: func(ctx context.Context) error {
		if r.Planning() {
			return nil
		}
		text, err := lines(ctx, r)
		if err == nil {
			phase.Tell(ctx, strings.Join(text, "\n  "))
		}
		return err
	}}}}
}

func nextSteps(ctx context.Context, r *rotation) ([]string, error) {
	lines := []string{
		"the old and the new CAs both work now; left to do:",
		"replace every kubeconfig, with ha-install kubeconfig INVENTORY",
		"give clients that log in with a token a master's " + BothCAsFile + ": after --finish, the old CA alone does not verify the API servers",
	}
	pods, err := r.oldPods(ctx, metav1.NamespaceAll)
	if len(pods) > 0 {
		lines = append(lines, "restart the pods that may know only the old CA: "+describePods(pods))
	}
	if r.ExternalBalancer() {
		lines = append(lines, "if your balancer verifies the API servers, give it a master's "+BothCAsFile)
	}
	return append(lines, "then run "+finishCommand), err
}

func lastSteps(ctx context.Context, r *rotation) ([]string, error) {
	lines := []string{
		"only the new CAs work now; left to do:",
		"give the new CA to every client that still pins the old one: it cannot connect any more, even with a token",
		"ha-install backup create INVENTORY, because older backups hold the old CAs",
	}
	if r.Cluster.Spec.PKI.Directory != "" {
		lines = append(lines, "remove spec.pki.directory from the inventory: it names the old CAs")
	}
	nodes, err := session.FetchUnlisted(ctx, r.Session) // only an interrupted finish goes on with such Nodes
	if len(nodes) > 0 {
		lines = append(lines, "add these Nodes to the inventory, and run ha-install apply INVENTORY, which gives them the new CA: "+nodes.String())
	}
	return lines, err
}

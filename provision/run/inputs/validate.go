package inputs

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// ValidateRendered runs kubeadm's validation on the documents rendered from the inventory.
// CheckFiles checks the files that the inventory names.
func ValidateRendered(s *session.Session) error {
	if err := ValidateFields(s); err != nil {
		return err
	}
	if err := kubeadm.Validate(s.Cluster); err != nil {
		return withPositions(s.Cluster, err)
	}
	return nil
}

// ValidateFields checks the names and types of raw fields, and rejects unsupported settings. It
// works even if the inventory has other errors.
func ValidateFields(s *session.Session) error {
	var all []error
	if err := rejectUnsupported(s); err != nil {
		all = append(all, err)
	}
	for _, c := range append([]*inventory.Cluster{s.Cluster}, s.Cluster.NodeVariants()...) {
		if err := kubeadm.CheckFields(c); err != nil {
			all = append(all, withPositions(c, err))
		}
	}
	return phase.Join(append(all, validateSettings(s))...)
}

// rejectUnsupported rejects valid settings that collide with a service we run.
func rejectUnsupported(s *session.Session) error {
	var issues []inventory.Issue
	if s.Cluster.Spec.Endpoint.Port == inventory.BalancerHealthPort {
		issues = append(issues, s.Cluster.Issue("spec.endpoint.port", fmt.Sprintf("%d is taken by HAProxy's health endpoint", inventory.BalancerHealthPort), "use another port, for example 6443"))
	}
	return inventory.Join(issues...)
}

// An error about a raw field starts with its inventory path. kubeadm's strict decoder
// names the nested field.
var (
	rawFieldPath = regexp.MustCompile(`^(spec\.[A-Za-z0-9_.]+): (.*)$`)
	rawField     = regexp.MustCompile(`^(?:unknown field "([^"]+)"|([A-Za-z0-9_.]+) is an? )`)
)

// withPositions adds inventory file positions to errors about raw fields. It leaves other errors
// unchanged.
func withPositions(c *inventory.Cluster, err error) error {
	var issues []inventory.Issue
	var others []error
	for _, e := range failure.Flatten(err) {
		if own := rawFieldIssues(c, e); own != nil {
			issues = append(issues, own...)
			continue
		}
		m := rawFieldPath.FindStringSubmatch(e.Error())
		if m == nil {
			others = append(others, e)
			continue
		}
		path := m[1]
		if f := rawField.FindStringSubmatch(m[2]); f != nil {
			path += "." + f[1] + f[2]
		}
		message, hint := m[2], ""
		if before, near, found := strings.Cut(message, "; did you mean "); found {
			message, hint = before, "did you mean "+near
		}
		issues = append(issues, c.Issue(path, message, hint))
	}
	if len(issues) == 0 {
		return err
	}
	return phase.Join(append([]error{inventory.Join(issues...)}, others...)...)
}

// rawFieldIssues converts kubeadm's validation errors to inventory issues. It returns nil
// unless all of them concern raw fields that the inventory sets.
func rawFieldIssues(c *inventory.Cluster, err error) []inventory.Issue {
	all, ok := errors.AsType[utilerrors.Aggregate](err)
	if !ok {
		return nil
	}
	var issues []inventory.Issue
	for _, e := range all.Errors() {
		var at *field.Error
		if !errors.As(e, &at) {
			return nil
		}
		section, _, _ := strings.Cut(at.Field, ".")
		if _, raw := c.Spec.Kubeadm.ClusterConfiguration[section]; !raw {
			return nil
		}
		issues = append(issues, c.Issue("spec.kubeadm.clusterConfiguration."+at.Field, "kubeadm refuses it: "+at.ErrorBody(), ""))
	}
	return issues
}

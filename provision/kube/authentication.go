package kube

import (
	"context"
	"fmt"
	"regexp"
)

var authenticationMetric = regexp.MustCompile(`\napiserver_authentication_config_controller_last_config_info\{[^}]*\bhash="sha256:([0-9a-f]{64})"`)

// AuthenticationSum returns the SHA-256, in hex, of the authentication file that this API
// server has in force. It is "" when the server does not report it, as before 1.34.
func (c *Client) AuthenticationSum(ctx context.Context) (string, error) {
	metrics, err := c.Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	if err != nil {
		return "", fmt.Errorf("apiserver %s: metrics: %w", c.Server, err)
	}
	if found := authenticationMetric.FindSubmatch(metrics); found != nil {
		return string(found[1]), nil
	}
	return "", nil
}

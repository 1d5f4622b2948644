package reach

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
)

// A review stores nothing. The option tells that to a client that may not write.
var dryRun = metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

// Authentication has the API server review a token that nobody has issued, so that every authenticator is asked.
func Authentication(ctx context.Context, client *kube.Client) (Failure, error) {
	review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: nobody}}
	return Try(ctx, func(ctx context.Context) error {
		answer, err := client.AuthenticationV1().TokenReviews().Create(ctx, review, dryRun)
		if err != nil {
			return err
		}
		return failedCall(answer.Status.Error)
	})
}

// Authorization has it review the request of a user without rights, so that every authorizer is asked.
func Authorization(ctx context.Context, client *kube.Client) (Failure, error) {
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User: nobody, ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "get", Version: "v1", Resource: "namespaces", Name: nobody},
	}}
	return Try(ctx, func(ctx context.Context) error {
		answer, err := client.AuthorizationV1().SubjectAccessReviews().Create(ctx, review, dryRun)
		if err != nil {
			return err
		}
		return failedCall(answer.Status.EvaluationError)
	})
}

var deniedUser = regexp.MustCompile(`\(user=([^,]+), verb=get, resource=nodes`)

// isAllowedByNow tells a kubelet's memory from a missing right. An API server that has just started denies everything
// until it has read the roles, and a kubelet that has asked then keeps that answer for 30 s.
func isAllowedByNow(ctx context.Context, client *kube.Client, denial string) bool {
	user := deniedUser.FindStringSubmatch(denial)
	if user == nil {
		return false
	}
	answer, err := client.AuthorizationV1().SubjectAccessReviews().Create(ctx, &authorizationv1.SubjectAccessReview{
		Spec: authorizationv1.SubjectAccessReviewSpec{
			User: user[1], ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "get", Version: "v1", Resource: "nodes", Subresource: "proxy"},
		},
	}, dryRun)
	return err == nil && answer.Status.Allowed
}

// failedCall tells a webhook that was not reached from one that has rejected the stranger, with whatever code.
func failedCall(said string) error {
	if strings.Contains(said, `Post "`) {
		return errors.New(said)
	}
	return nil
}

// TokenKeys returns the IDs of the keys with which the running API server verifies the tokens of service accounts.
// It is "" if the server does not publish them, as with an issuer that is no URL.
func TokenKeys(ctx context.Context, client *kube.Client) (string, error) {
	body, err := get(client, "/openid/v1/jwks").SetHeader("Accept", "application/jwk-set+json").DoRaw(ctx)
	if _, answered := errors.AsType[*apierrors.StatusError](err); answered {
		return "", nil
	}
	var set struct {
		Keys []struct {
			ID string `json:"kid"`
		} `json:"keys"`
	}
	if err == nil {
		err = json.Unmarshal(body, &set)
	}
	if err != nil {
		return "", fmt.Errorf("its keys for tokens: %w", err)
	}
	var ids []string
	for _, key := range set.Keys {
		ids = append(ids, key.ID)
	}
	slices.Sort(ids)
	return strings.Join(slices.Compact(ids), " "), nil
}

package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apiserver/pkg/apis/apiserver"
	apiserverv1 "k8s.io/apiserver/pkg/apis/apiserver/v1"
	"k8s.io/apiserver/pkg/apis/apiserver/validation"
	authenticationcel "k8s.io/apiserver/pkg/authentication/cel"
	"k8s.io/apiserver/pkg/cel/environment"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

const authenticationField = "spec.authentication"

// jwt runs Kubernetes' own validation on the file that the API servers get.
func (k *checker) jwt(api *component) {
	if len(k.cluster.Spec.Authentication.JWT) == 0 {
		return
	}
	config, err := authenticationConfig(k.cluster)
	if err != nil {
		k.refuseAt(authenticationField, err.Error(), "")
		return
	}
	// An API server compiles with the CEL libraries of the minor before its own.
	compiler := authenticationcel.NewCompiler(environment.MustBaseEnvSet(version.MajorMinor(1, max(k.release.Minor(), 1)-1)))
	taken := api.list("service-account-issuer")
	if len(taken) == 0 {
		taken = []string{"https://kubernetes.default.svc." + k.cluster.Spec.Network.DNSDomain}
	}
	for _, e := range validation.ValidateAuthenticationConfiguration(compiler, config, taken) {
		// The value is left out: a URL may hold a password.
		detail, _, _ := strings.Cut(cmp.Or(e.Detail, e.Type.String()), "\n")
		k.refuseAt(authenticationField+"."+e.Field, "Kubernetes rejects it: "+detail, jwtHints[e.Field[strings.LastIndex(e.Field, ".")+1:]])
	}
	for i, jwt := range k.cluster.Spec.Authentication.JWT {
		at := fmt.Sprintf("%s.jwt[%d].issuer.", authenticationField, i)
		if strings.Contains(string(jwt.Issuer.CertificateAuthority), "PRIVATE KEY") {
			k.refuseAt(at+"certificateAuthority", "it holds a private key", "keep only the certificates")
		}
		if jwt.Issuer.EgressSelectorType != "" && (k.release.Minor() < 34 || api.value("egress-selector-config-file") == "") {
			k.refuseAt(at+"egressSelectorType", "it needs Kubernetes 1.34 or later and the flag egress-selector-config-file", "remove it, or add the flag")
		}
	}
}

// jwtHints are by the name of the rejected field.
var jwtHints = map[string]string{
	"certificateAuthority": `write "certificateAuthority: |" and the PEM text below it, not a path`,
	"prefix":               `write prefix: "" for none`,
}

func authenticationConfig(c *inventory.Cluster) (*apiserver.AuthenticationConfiguration, error) {
	file, err := templates.AuthenticationFile(c)
	if err != nil {
		return nil, err
	}
	var written apiserverv1.AuthenticationConfiguration
	if err := yaml.UnmarshalStrict(file.Content, &written); err != nil {
		return nil, err
	}
	config := &apiserver.AuthenticationConfiguration{}
	return config, apiserverv1.Convert_v1_AuthenticationConfiguration_To_apiserver_AuthenticationConfiguration(&written, config, nil)
}

// loginFlags refuses the flags that exclude an authentication file.
func loginFlags(api *component) {
	file := api.value("authentication-config")
	ours := file == templates.AuthenticationPath
	if !ours && len(api.cluster.Spec.Authentication.JWT) > 0 {
		api.refuse("authentication-config", "with this the API server does not read spec.authentication.jwt", "remove it, and list all issuers there")
	}
	switch {
	case ours && api.has("anonymous-auth"):
		api.refuse("anonymous-auth", "the API server does not start with anonymous-auth beside its authentication file",
			"remove it: anonymous requests already reach only /livez, /readyz and /healthz, for health checks")
	case api.off("anonymous-auth"):
		api.refuse("anonymous-auth", "the health checks of kubelets and balancers are anonymous, and would fail",
			"remove it and authentication-config: anonymous requests then reach only the health checks")
	}
	first := slices.IndexFunc(api.args, func(a inventory.Arg) bool { return strings.HasPrefix(a.Name, "oidc-") })
	if first >= 0 && file != "" {
		api.refuse(api.args[first].Name, "the API server does not start with oidc-* flags beside its authentication file",
			"remove them all (and extraArgs, if that leaves it empty), and write this under spec:\n"+equivalentJWT(api))
	}
}

// equivalentJWT returns inventory lines that give users the same names and groups as the
// oidc-* flags do (ToAuthenticationConfig).
func equivalentJWT(api *component) string {
	url := cmp.Or(api.value("oidc-issuer-url"), "ISSUER-URL")
	claim, prefix := cmp.Or(api.value("oidc-username-claim"), "sub"), api.value("oidc-username-prefix")
	if prefix == "-" {
		prefix = ""
	} else if prefix == "" && claim != "email" {
		prefix = url + "#"
	}
	lines := []string{"  authentication:", "    jwt:", "      - issuer:",
		fmt.Sprintf("          url: %q", url),
		fmt.Sprintf("          audiences: [%q]", cmp.Or(api.value("oidc-client-id"), "CLIENT-ID"))}
	if ca := api.value("oidc-ca-file"); ca != "" {
		lines = append(lines, "          certificateAuthority: |", "            PASTE THE TEXT OF "+ca)
	}
	lines = append(lines, "        claimMappings:", fmt.Sprintf("          username: {claim: %q, prefix: %q}", claim, prefix))
	if groups := api.value("oidc-groups-claim"); groups != "" {
		lines = append(lines, fmt.Sprintf("          groups: {claim: %q, prefix: %q}", groups, api.value("oidc-groups-prefix")))
	}
	if api.has("oidc-required-claim") {
		lines = append(lines, "        claimValidationRules:")
	}
	for _, required := range api.values("oidc-required-claim") {
		name, value, _ := strings.Cut(required, "=")
		lines = append(lines, fmt.Sprintf("          - {claim: %q, requiredValue: %q}", strings.TrimSpace(name), strings.TrimSpace(value)))
	}
	if api.has("oidc-signing-algs") {
		lines = append(lines, "        # oidc-signing-algs has no field: all asymmetric algorithms are accepted")
	}
	return strings.Join(lines, "\n")
}

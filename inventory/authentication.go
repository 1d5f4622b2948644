package inventory

// Authentication says who can log in, besides holders of client certificates and
// service accounts.
type Authentication struct {
	// JWT lists the OpenID Connect issuers, as in Kubernetes' AuthenticationConfiguration.
	JWT []JWTAuthenticator `json:"jwt,omitempty"`
}

// JWTAuthenticator accepts the tokens of one issuer.
type JWTAuthenticator struct {
	Issuer               Issuer                `json:"issuer"`
	ClaimValidationRules []ClaimValidationRule `json:"claimValidationRules,omitempty"` // a token must pass all of them
	ClaimMappings        ClaimMappings         `json:"claimMappings"`
	UserValidationRules  []UserValidationRule  `json:"userValidationRules,omitempty"` // the mapped user must pass all of them
}

// Issuer says who signs the tokens, and for whom.
type Issuer struct {
	URL                  string   `json:"url"`                            // https; equal to the tokens' iss claim
	DiscoveryURL         string   `json:"discoveryURL,omitempty"`         // default: url + /.well-known/openid-configuration
	CertificateAuthority Lines    `json:"certificateAuthority,omitempty"` // PEM text, not a path; default: the host's CAs
	Audiences            []string `json:"audiences"`                      // client IDs; the aud claim must have one
	AudienceMatchPolicy  string   `json:"audienceMatchPolicy,omitempty"`  // MatchAny; required with several audiences
	EgressSelectorType   string   `json:"egressSelectorType,omitempty"`   // controlplane or cluster; 1.34 and later
}

// ClaimValidationRule has either a claim and its value, or an expression.
type ClaimValidationRule struct {
	Claim         string `json:"claim,omitempty"`         // the name of a required claim
	RequiredValue string `json:"requiredValue,omitempty"` // its value
	Expression    Lines  `json:"expression,omitempty"`    // CEL over claims; must be true
	Message       Lines  `json:"message,omitempty"`       // logged when the expression is false
}

// ClaimMappings turn a token's claims into a user.
type ClaimMappings struct {
	Username PrefixedClaim  `json:"username"`
	Groups   *PrefixedClaim `json:"groups,omitempty"` // the user's groups
	UID      *Claim         `json:"uid,omitempty"`    // the user's UID
	Extra    []ExtraMapping `json:"extra,omitempty"`  // more attributes of the user
}

// PrefixedClaim has either a claim and a prefix, or an expression.
type PrefixedClaim struct {
	Claim      string  `json:"claim,omitempty"`      // the name of a claim
	Prefix     *string `json:"prefix,omitempty"`     // required with claim; "" for none
	Expression Lines   `json:"expression,omitempty"` // CEL over claims
}

// Claim has either a claim or an expression.
type Claim struct {
	Claim      string `json:"claim,omitempty"`      // the name of a claim
	Expression Lines  `json:"expression,omitempty"` // CEL over claims
}

// ExtraMapping is one more attribute of a user.
type ExtraMapping struct {
	Key             string `json:"key"`             // with a domain, such as example.com/tenant
	ValueExpression Lines  `json:"valueExpression"` // CEL over claims
}

// UserValidationRule is a condition on the mapped user.
type UserValidationRule struct {
	Expression Lines `json:"expression"`        // CEL over user; must be true
	Message    Lines `json:"message,omitempty"` // logged when the expression is false
}

// Lines is text that may have several lines.
type Lines string

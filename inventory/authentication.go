package inventory

// Authentication says who can log in, besides holders of client certificates and
// service accounts.
type Authentication struct {
	// The OpenID Connect issuers, written as in Kubernetes' AuthenticationConfiguration. Default: none.
	JWT []JWTAuthenticator `json:"jwt,omitempty"`
}

// JWTAuthenticator accepts the tokens of one issuer.
type JWTAuthenticator struct {
	// Who signs the tokens, and for whom.
	Issuer Issuer `json:"issuer"`
	// Rules that every token must pass. Each has either claim and requiredValue, or expression. Default:
	// none.
	ClaimValidationRules []ClaimValidationRule `json:"claimValidationRules,omitempty"`
	// How a token's claims become a user.
	ClaimMappings ClaimMappings `json:"claimMappings"`
	// Rules that the mapped user must pass. Default: none.
	UserValidationRules []UserValidationRule `json:"userValidationRules,omitempty"`
}

// Issuer says who signs the tokens, and for whom.
type Issuer struct {
	// The issuer's https URL. It must equal the iss claim of the tokens.
	URL string `json:"url"`
	// Where the API server reads the issuer's configuration. Default: url, followed by
	// /.well-known/openid-configuration.
	DiscoveryURL string `json:"discoveryURL,omitempty"`
	// The CA certificates that verify the issuer, as PEM text and not as a path. Default: the host's CAs.
	CertificateAuthority Lines `json:"certificateAuthority,omitempty"`
	// The accepted client IDs. A token's aud claim must contain one of them.
	Audiences []string `json:"audiences"`
	// How several audiences are matched. Write MatchAny if you list more than one. Default: none.
	AudienceMatchPolicy string `json:"audienceMatchPolicy,omitempty"`
	// The egress selector through which the API server reaches the issuer: controlplane or cluster. It
	// needs Kubernetes 1.34 or later. Default: none.
	EgressSelectorType string `json:"egressSelectorType,omitempty"`
}

// ClaimValidationRule has either a claim and its value, or an expression.
type ClaimValidationRule struct {
	// The name of a claim that the token must have. Default: none.
	Claim string `json:"claim,omitempty"`
	// The value that this claim must have. Default: empty.
	RequiredValue string `json:"requiredValue,omitempty"`
	// A CEL expression over claims that must be true. Default: none.
	Expression Lines `json:"expression,omitempty"`
	// What the API server logs when the expression is false. Default: none.
	Message Lines `json:"message,omitempty"`
}

// ClaimMappings turn a token's claims into a user.
type ClaimMappings struct {
	// Where the user's name comes from. Set either claim and prefix, or expression.
	Username PrefixedClaim `json:"username"`
	// Where the user's groups come from. Set either claim and prefix, or expression. Default: the token
	// gives no groups.
	Groups *PrefixedClaim `json:"groups,omitempty"`
	// Where the user's UID comes from. Set either claim or expression. Default: the token gives no UID.
	UID *Claim `json:"uid,omitempty"`
	// Further attributes of the user. Default: none.
	Extra []ExtraMapping `json:"extra,omitempty"`
}

// PrefixedClaim has either a claim and a prefix, or an expression.
type PrefixedClaim struct {
	// The name of the claim that has the value. Default: none.
	Claim string `json:"claim,omitempty"`
	// Text that is put before the claim's value. You must set it with claim; write "" for no prefix.
	// Default: none.
	Prefix *string `json:"prefix,omitempty"`
	// A CEL expression over claims that gives the value. Default: none.
	Expression Lines `json:"expression,omitempty"`
}

// Claim has either a claim or an expression.
type Claim struct {
	// The name of the claim that has the value. Default: none.
	Claim string `json:"claim,omitempty"`
	// A CEL expression over claims that gives the value. Default: none.
	Expression Lines `json:"expression,omitempty"`
}

// ExtraMapping is one more attribute of a user.
type ExtraMapping struct {
	// The attribute's name, with a domain, such as example.com/tenant.
	Key string `json:"key"`
	// A CEL expression over claims that gives the attribute's value.
	ValueExpression Lines `json:"valueExpression"`
}

// UserValidationRule is a condition on the mapped user.
type UserValidationRule struct {
	// A CEL expression over user that must be true.
	Expression Lines `json:"expression"`
	// What the API server logs when the expression is false. Default: none.
	Message Lines `json:"message,omitempty"`
}

// Lines is text that may have several lines.
type Lines string

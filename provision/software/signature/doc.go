// Package signature verifies the signatures of Kubernetes, containerd and runc
// without a network.
//
// A Sigstore signature passes if a trusted CA issued its certificate for code
// signing, to exactly the expected subject and OIDC issuer. The certificate
// lives for minutes, so the chain is verified at the time of its issue.
//
// No transparency log is checked: Kubernetes' files come without a log entry,
// and a mirror must be the only server. That leaves three things unproven:
//
//   - When the signature was made. A leaked signing key still works after its
//     certificate expires. A PGP signature states its own time.
//   - That the certificate and signature are public. A forgery by the CA or the
//     OIDC issuer would leave no trace.
//   - That the CAs and keys are still good. A revocation arrives only with a
//     new release or the user's own trust file.
//
// Only containerd's identity includes a version. For the others, a server can
// substitute an older release. Kubernetes' files are not bound to a name either,
// and neither is an image whose Sigstore bundle names no subject.
//
// Errors say what is wrong. The caller adds the URL and what to do.
package signature

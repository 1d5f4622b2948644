// Package gate has the checks that run before and after a step: quorum, readiness,
// leaders and the endpoint. A check repairs nothing.
//
// A wait for a master goes on while that master makes progress with its data; see Loading.
//
// Checks ask /readyz, because a static pod turns Ready only after a startup probe of 10 s.
package gate

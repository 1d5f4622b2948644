// Package gate has the checks that run before and after a step: quorum, readiness,
// leaders and the endpoint. A check repairs nothing.
package gate

package session

// beginDefaults gives a workflow an inventory of its own, to which the gatekeeper's reading adds the cluster's
// defaults. The session's next workflow reads them anew.
func (s *Session) beginDefaults() {
	given := s.Cluster
	s.Cluster = given.ForRun()
	s.Defer(func() { s.Cluster, s.endpointChange = given, nil })
}

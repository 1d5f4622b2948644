package quorum

import "slices"

// AfterJoin predicts the verdict after the host has joined as a healthy voter. Plans use it to
// project several joins in a row.
func AfterJoin(v Verdict, h Host) Verdict {
	v.Members = slices.DeleteFunc(slices.Clone(v.Members), func(m Member) bool { return sameURL(m.PeerURL, h.PeerURL) })
	v.Members = append(v.Members, Member{Name: h.Name, Host: h.Name, PeerURL: h.PeerURL, Role: Voter, State: MemberHealthy, Healthy: true})
	voters, healthy, learners, unnamed := 0, 0, 0, 0
	for _, m := range v.Members {
		switch m.Role {
		case Voter:
			voters++
			if m.Healthy {
				healthy++
			}
		case Learner:
			learners++
		}
		if m.Unnamed && m.Role != NoRole {
			unnamed++
		}
	}
	v.Numbers = numbers(voters, healthy, learners, unnamed)
	return v
}

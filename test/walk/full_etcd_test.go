package walk

import "testing"

func TestAFullEtcdThatLacksAMember(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"whose host was a balancer, too", Layouts[3], func(_ *testing.T, o *Operator) {
			o.Reinstall("cp-3")
			o.FillEtcd()
		}},
	})
}

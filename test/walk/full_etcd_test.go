package walk

import "testing"

func TestAFullEtcdThatLacksAMember(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"whose host was a balancer, too", Layouts[3], func(_ *testing.T, o *Operator) {
			o.Reinstall("cp-3")
			o.FillEtcd()
		}},
		{"after a recovery, while the old masters are off", threeMasters, func(_ *testing.T, o *Operator) {
			o.PowerOff("cp-2")
			o.PowerOff("cp-3")
			o.must("recover --lost cp-2,cp-3 INVENTORY")
			o.FillEtcd()
			o.must("etcd alarms disarm INVENTORY")
		}},
		{"after its removal", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("remove --force INVENTORY cp-3")
			o.FillEtcd()
			o.must("etcd alarms disarm INVENTORY")
		}},
	})
}

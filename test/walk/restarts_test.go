package walk

import "testing"

// A master's components outlive their kubelet, until a verb stops them.
func TestNoVerbStopsWhatCannotStartAgain(t *testing.T) {
	t.Parallel()
	var all []sequence
	for _, row := range []struct{ line, sick string }{
		{beginRotation, "cp-2"},
		{"certs renew --all INVENTORY", "cp-2"},
		{"certs rotate-encryption-key INVENTORY", "cp-2"},
		{"certs rotate-service-account-key INVENTORY", "cp-2"},
		{"reboot INVENTORY cp-2", "cp-2"},
		{"reboot INVENTORY", "w-1"},
	} {
		all = append(all, sequence{row.line, threeMasters, func(_ *testing.T, o *Operator) {
			o.BreakKubelet(row.sick)
			o.refuses(row.line, o.Current(), row.sick+": the program kubelet is missing")
		}})
	}
	takeAll(t, all)
}

// apply would repair the master, but needs every host of the inventory.
func TestADeadWorkerIsRemovedBesideASickMaster(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{{"without a kubelet", threeMasters, func(_ *testing.T, o *Operator) {
		o.PowerOff("w-1")
		o.BreakKubelet("cp-1")
		o.must("remove --dead INVENTORY w-1")
		o.Drop("w-1")
	}}})
}
